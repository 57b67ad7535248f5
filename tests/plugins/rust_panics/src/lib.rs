//! A plug-in of all five kinds, which panics in the methods that its option `panic_in` names.
#![forbid(unsafe_code)]

use std::sync::Mutex;
use std::time::Duration;
use tenon_plugin::allocator::{Allocator, Group};
use tenon_plugin::filter::{Filter, Verdict};
use tenon_plugin::interceptor::{Interceptor, Rejection, Request, Response};
use tenon_plugin::selector::{Attempt, Report, Route, Selector};
use tenon_plugin::txn_check::{Action, Exhausted, Half, Outcome, TxnCheck};
use tenon_plugin::{Bytes, Host, Key, Options, Plugin, Properties, Result};

const PANIC_IN: Key<&str> = Key::required("panic_in", "names of methods, with commas");
const FLAG: Key<bool> = Key::new("flag", false, "shown in the status");
const COUNT: Key<i64> = Key::new("count", -3, "shown in the status");
const SHARE: Key<f64> = Key::new("share", 0.5, "shown in the status");
const WAIT: Key<Duration> = Key::new("wait", Duration::from_secs(2), "shown in the status");
const ROOM: Key<Bytes> = Key::new("room", Bytes(7), "shown in the status");

/// Panics when it is dropped, if it is armed.
#[derive(Default)]
struct Bomb(bool);

impl Drop for Bomb {
    fn drop(&mut self) {
        assert!(!self.0, "a private detail of drop");
    }
}

struct Panics {
    methods: String,
    options: String,
    state: Mutex<Vec<u8>>,
    _bomb: Bomb,
}

impl Panics {
    fn fails(&self, method: &str) -> bool {
        self.methods.split(',').any(|name| name == method)
    }

    fn enter(&self, method: &str) {
        if self.fails(method) && self.fails("payload") {
            std::panic::panic_any(Bomb(true));
        }
        assert!(!self.fails(method), "a private detail of {method}");
    }
}

impl Plugin for Panics {
    const ID: &'static str = "test.panics";
    const VERSION: &'static str = "1.0.0";
    const DOC: &'static str = "panics where it is told to";
    const OPTIONS: Options = &[&PANIC_IN, &FLAG, &COUNT, &SHARE, &WAIT, &ROOM];

    fn new(host: &Host) -> Result<Self> {
        let methods = host.option(&PANIC_IN)?;
        let numbers = (host.option(&COUNT)?, host.option(&SHARE)?);
        let units = (host.option(&WAIT)?, host.option(&ROOM)?);
        let made = Self {
            options: format!("{} {numbers:?} {units:?}", host.option(&FLAG)?),
            state: Mutex::default(),
            _bomb: Bomb(methods.contains("drop")),
            methods,
        };
        made.enter("new");
        Ok(made)
    }

    fn activate(&self) -> Result<()> {
        self.enter("activate");
        Ok(())
    }

    fn deactivate(&self) {
        self.enter("deactivate");
    }

    fn status(&self) -> Vec<(String, String)> {
        self.enter("status");
        vec![("options".into(), self.options.clone())]
    }
}

impl Filter for Panics {
    const TYPES: &'static [&'static str] = &["BODY"];
    type Expression = (String, Bomb);

    fn compile(&self, _: &str, text: &str) -> Result<Self::Expression> {
        self.enter("compile");
        Ok((text.into(), Bomb(self.fails("drop"))))
    }

    fn match_index(&self, _: &Self::Expression, _: i64) -> Verdict {
        self.enter("match_index");
        Verdict::Undecided
    }

    fn match_properties(&self, _: &Self::Expression, properties: Properties) -> Verdict {
        assert!(properties.get("poison").is_none());
        self.enter("match_properties");
        Verdict::Undecided
    }

    fn match_body(&self, wanted: &Self::Expression, _: Properties, body: &[u8]) -> bool {
        assert_ne!(body, b"poison");
        self.enter("match_body");
        body == wanted.0.as_bytes()
    }
}

impl Selector for Panics {
    type State = Bomb;

    fn prepare(&self, _: &Route) -> Bomb {
        self.enter("prepare");
        Bomb(self.fails("drop"))
    }

    fn select(&self, _: &Route, _: &Bomb, _: &Attempt) -> Option<usize> {
        self.enter("select");
        Some(0)
    }

    fn report(&self, _: &Report) {
        self.enter("report");
    }
}

impl Allocator for Panics {
    const WIRE_NAME: &'static str = "FIRST";

    fn allocate(&self, group: &Group) -> Result<Vec<usize>> {
        self.enter("allocate");
        let count = group.queues.iter().count() + usize::from(self.fails("overflow"));
        Ok((0..count).filter(|_| group.self_index == 0).collect())
    }
}

impl TxnCheck for Panics {
    fn next_round(&self, now_ms: i64) -> i64 {
        self.enter("next_round");
        now_ms + 1000
    }

    fn decide(&self, _: &Half, _: i64) -> Result<Action> {
        self.enter("decide");
        Ok(Action::Exhausted)
    }

    fn exhausted(&self, _: &Half) -> Exhausted {
        self.enter("exhausted");
        Exhausted::Keep
    }

    fn resolved(&self, _: &Half, _: Outcome) {
        self.enter("resolved");
    }
}

impl Interceptor for Panics {
    const KEEPS_STATE: bool = true;

    fn before(&self, request: &Request) -> Result<(), Rejection> {
        assert_ne!(request.body, b"poison", "a private detail of the body");
        self.enter("before");
        match request.field("reject") {
            Some(remark) => Err(Rejection::new(16, String::from_utf8_lossy(remark))),
            None => Ok(()),
        }
    }

    fn before_message(&self, _: &Request, _: &str, _: Properties) -> Result<(), Rejection> {
        self.enter("before_message");
        Ok(())
    }

    fn serve(&self, request: &Request) -> Result<Option<Response>, Rejection> {
        self.enter("serve");
        Ok(request.peer.map(|peer| Response {
            fields: vec![("ip".into(), peer.ip().to_string())],
            body: request.body.to_vec(),
        }))
    }

    fn state_version(&self) -> u64 {
        self.enter("state_version");
        1
    }

    fn export_state(&self) -> Vec<u8> {
        self.enter("export_state");
        self.state.lock().unwrap().clone()
    }

    fn import_state(&self, state: &[u8]) -> Result<bool> {
        self.enter("import_state");
        Ok(std::mem::replace(&mut *self.state.lock().unwrap(), state.to_vec()) != state)
    }
}

tenon_plugin::export!(Panics: filter, selector, allocator, txn_check, interceptor);
