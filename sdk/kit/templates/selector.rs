//! A queue selector: messages with the same value of the property "customer" go to the same queue.
use tenon_plugin::selector::{Attempt, Route, Selector};
use tenon_plugin::{Host, Key, Options, Plugin, Result};

const PROPERTY: Key<&str> = Key::new(
    "property",
    "customer",
    "the property that decides about the queue",
);

struct ByProperty {
    property: String,
}

impl Plugin for ByProperty {
    const ID: &'static str = "org.example.template";
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const DOC: &'static str = "selects the queue by a property";
    const OPTIONS: Options = &[&PROPERTY];

    fn new(host: &Host) -> Result<Self> {
        let property = host.option(&PROPERTY)?;
        Ok(Self { property })
    }
}

impl Selector for ByProperty {
    type State = ();

    fn select(&self, route: &Route, _: &(), attempt: &Attempt) -> Option<usize> {
        if !attempt.sharding_key.is_empty() {
            return None; // the client goes by the key
        }
        let value = attempt.properties.get(&self.property)?;
        let hash = value.iter().fold(0u32, |hash, &byte| {
            hash.wrapping_mul(31).wrapping_add(byte.into())
        });
        (hash as usize).checked_rem(route.queues.len())
    }
}

tenon_plugin::export!(ByProperty: selector);
