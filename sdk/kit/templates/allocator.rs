//! A queue allocator: the first members of a consumer group consume, and the others stand by.
use tenon_plugin::allocator::{Allocator, Group};
use tenon_plugin::{Error, Host, Key, Options, Plugin, Result};

const ACTIVE: Key<i64> = Key::new("active", 1, "members that consume; the others stand by");

struct Standby {
    active: usize,
}

impl Plugin for Standby {
    const ID: &'static str = "org.example.template";
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const DOC: &'static str = "some members consume, the others stand by";
    const OPTIONS: Options = &[&ACTIVE];

    fn new(host: &Host) -> Result<Self> {
        match usize::try_from(host.option(&ACTIVE)?) {
            Ok(active) if active > 0 => Ok(Self { active }),
            _ => Err(Error::invalid("active must be positive")),
        }
    }
}

impl Allocator for Standby {
    const WIRE_NAME: &'static str = "STANDBY";

    fn allocate(&self, group: &Group) -> Result<Vec<usize>> {
        let active = self.active.min(group.clients.len());
        Ok((0..group.queues.len())
            .filter(|queue| queue % active == group.self_index)
            .collect())
    }
}

tenon_plugin::export!(Standby: allocator);
