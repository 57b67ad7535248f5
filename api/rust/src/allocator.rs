//! Allocators share the queues of a topic among the members of a consumer group.
use crate::entry::Interface;
use crate::error::status_of;
use crate::instance::Instance;
use crate::sys::*;
use crate::{raw, Error, Plugin, Result};
use std::borrow::Cow;
use std::os::raw::c_void;

pub use crate::selector::{Queue, Queues};

/// A consumer group and one of its topics, as every member sees them.
#[non_exhaustive]
pub struct Group<'a> {
    /// The consumer group.
    pub name: Cow<'a, str>,
    /// The topic.
    pub topic: Cow<'a, str>,
    /// The topic's queues, sorted.
    pub queues: Queues<'a>,
    /// The members' client ids, sorted.
    pub clients: Vec<Cow<'a, str>>,
    /// Which of `clients` is asking.
    pub self_index: usize,
}

/// Must give each queue to exactly one member, judging by its arguments and options alone.
pub trait Allocator: Plugin {
    /// The name under which tools show the strategy.
    const WIRE_NAME: &'static str;

    /// The asking member's queues, as indexes into `group.queues`. After an error or a panic, the
    /// member keeps the queues that it has.
    fn allocate(&self, group: &Group) -> Result<Vec<usize>>;
}

#[doc(hidden)]
pub fn interface<A: Allocator>() -> Interface {
    let table = tenon_allocator {
        size: raw::size::<tenon_allocator>(),
        caps: 0,
        wire_name: raw::lasting(A::WIRE_NAME),
        allocate: Some(allocate::<A>),
    };
    Interface::new(TENON_QUEUE_ALLOCATOR_IID, table)
}

unsafe extern "C" fn allocate<A: Allocator>(
    this: *mut c_void,
    asked: *const tenon_allocate,
    out: *mut u32,
    cap: usize,
    n: *mut usize,
    err: *mut tenon_error,
) -> tenon_status {
    let asked = raw::adopt(asked);
    let clients = raw::slice(asked.clients, asked.client_count as usize);
    let group = Group {
        name: raw::text(asked.group),
        topic: raw::text(asked.topic),
        queues: Queues::new(asked.queues, asked.stride, asked.queue_count),
        clients: clients.iter().map(|&id| raw::text(id)).collect(),
        self_index: asked.self_index as usize,
    };
    let allocated = Instance::<A>::of(this).try_call("allocate", |allocator| {
        let (own, count) = (allocator.allocate(&group)?, group.queues.len());
        let mut taken = vec![false; count.min(cap)];
        for (i, &index) in own.iter().enumerate() {
            if taken.get_mut(index).map(|one| std::mem::replace(one, true)) != Some(false) {
                let text = format!("index {index} is repeated or beyond the {count} queues");
                return Err(Error::new(TENON_INTERNAL, text));
            }
            out.add(i).write(index as u32);
        }
        n.write(own.len());
        Ok(())
    });
    status_of(allocated, err)
}
