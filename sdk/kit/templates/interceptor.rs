//! An interceptor: rejects sends whose body is larger than `body_max`.
use tenon_plugin::interceptor::{Interceptor, Rejection, Request};
use tenon_plugin::{Bytes, Host, Key, Options, Plugin, Result};

const BODY_MAX: Key<Bytes> = Key::new(
    "body_max",
    Bytes(65536),
    "largest body of a send, as it travels",
);

// Codes of the remoting protocol.
const SENDS: [i32; 3] = [10, 310, 320];
const MESSAGE_ILLEGAL: i32 = 13;

struct SmallSends {
    body_max: u64,
}

impl Plugin for SmallSends {
    const ID: &'static str = "org.example.template";
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const DOC: &'static str = "rejects large sends";
    const OPTIONS: Options = &[&BODY_MAX];

    fn new(host: &Host) -> Result<Self> {
        let Bytes(body_max) = host.option(&BODY_MAX)?;
        Ok(Self { body_max })
    }
}

impl Interceptor for SmallSends {
    fn before(&self, request: &Request) -> Result<(), Rejection> {
        if SENDS.contains(&request.code) && request.body.len() as u64 > self.body_max {
            let remark = "the body is larger than body_max";
            return Err(Rejection::new(MESSAGE_ILLEGAL, remark));
        }
        Ok(())
    }
}

tenon_plugin::export!(SmallSends: interceptor);
