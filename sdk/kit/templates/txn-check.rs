//! A transaction check that backs off: it asks at the age of `first`, then at twice that age, and so on.
use std::time::Duration;
use tenon_plugin::txn_check::{Action, Half, TxnCheck};
use tenon_plugin::{Host, Key, Options, Plugin, Result};

const FIRST: Key<Duration> = Key::new(
    "first",
    Duration::from_secs(5),
    "age of a transaction at the first check",
);
const CHECKS_MAX: u32 = 12;

struct BackOff {
    first: Duration,
}

impl Plugin for BackOff {
    const ID: &'static str = "org.example.template";
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const DOC: &'static str = "asks about transactions at growing intervals";
    const OPTIONS: Options = &[&FIRST];

    fn new(host: &Host) -> Result<Self> {
        let first = host.option(&FIRST)?;
        Ok(Self { first })
    }
}

impl TxnCheck for BackOff {
    fn next_round(&self, now_ms: i64) -> i64 {
        now_ms + 1000
    }

    fn decide(&self, half: &Half, now_ms: i64) -> Result<Action> {
        if half.checks_sent >= CHECKS_MAX {
            return Ok(Action::Exhausted);
        }
        let wait = self.first.saturating_mul(1 << half.checks_sent);
        let due = half.age(now_ms) >= wait.max(half.immunity.unwrap_or_default());
        Ok(if due { Action::Check } else { Action::Later })
    }
}

tenon_plugin::export!(BackOff: txn_check);
