//! Selectors choose the queue for each message of a producer.
use crate::entry::Interface;
use crate::error::status_of;
use crate::instance::Instance;
use crate::sys::*;
use crate::{raw, Plugin, Properties};
use std::borrow::Cow;
use std::marker::PhantomData;
use std::os::raw::c_void;
use std::time::Duration;

/// A queue of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Queue<'a> {
    /// The name of its broker group.
    pub broker: Cow<'a, str>,
    /// Its number within that broker group.
    pub id: u32,
}

/// A list of queues, read in place.
#[derive(Clone, Copy)]
pub struct Queues<'a> {
    first: *const tenon_queue_ref,
    stride: usize,
    len: usize,
    call: PhantomData<&'a ()>,
}

impl<'a> Queues<'a> {
    pub(crate) unsafe fn new(first: *const tenon_queue_ref, stride: usize, len: u32) -> Self {
        Self {
            first,
            stride,
            len: len as usize,
            call: PhantomData,
        }
    }

    /// How many there are.
    pub fn len(self) -> usize {
        self.len
    }

    /// Whether there is none.
    pub fn is_empty(self) -> bool {
        self.len == 0
    }

    /// The queue at an index.
    pub fn get(self, index: usize) -> Option<Queue<'a>> {
        // SAFETY: the index is within the host's array, which lives for 'a.
        (index < self.len).then(|| unsafe {
            let queue = raw::at(self.first, self.stride, index);
            Queue {
                broker: raw::text(queue.broker),
                id: queue.queue_id,
            }
        })
    }

    /// The queues in order.
    pub fn iter(self) -> impl Iterator<Item = Queue<'a>> {
        (0..self.len).filter_map(move |index| self.get(index))
    }
}

/// Where a topic's messages can go.
#[non_exhaustive]
pub struct Route<'a> {
    /// The topic.
    pub topic: Cow<'a, str>,
    /// Its writable queues.
    pub queues: Queues<'a>,
}

/// One attempt to send a message.
#[non_exhaustive]
pub struct Attempt<'a> {
    /// How many attempts have failed before.
    pub retries: u32,
    /// Where the last one failed. Avoid it if the order of messages allows that.
    pub last_broker: Cow<'a, str>,
    /// Unless it is empty, all messages with this key must go to one queue.
    pub sharding_key: &'a [u8],
    /// The message's properties.
    pub properties: Properties<'a>,
    /// The size of its body.
    pub body_bytes: u32,
    /// No response is expected.
    pub one_way: bool,
}

/// How an attempt has ended.
#[non_exhaustive]
pub struct Report<'a> {
    /// Where it went.
    pub queue: Queue<'a>,
    /// How long it took.
    pub latency: Duration,
    /// [`TENON_SEND_OK`], or another of the constants `TENON_SEND_…` in [`sys`](crate::sys).
    pub outcome: u32,
}

/// Its methods run on many threads at once, and must not block. After a panic, the client chooses.
pub trait Selector: Plugin {
    /// What it keeps for each route, such as a counter; `()` for nothing.
    type State: Default + Send + Sync + 'static;

    /// Makes the state of a new or changed route.
    fn prepare(&self, _route: &Route) -> Self::State {
        Self::State::default()
    }

    /// An index into the route's queues, or `None` to let the client choose. It must not allocate.
    fn select(&self, route: &Route, state: &Self::State, attempt: &Attempt) -> Option<usize>;

    /// Hears how each attempt has ended.
    fn report(&self, _report: &Report) {}
}

#[doc(hidden)]
pub fn interface<S: Selector>() -> Interface {
    let table = tenon_selector {
        size: raw::size::<tenon_selector>(),
        caps: 0,
        set_queues: Some(set_queues::<S>),
        drop_queues: Some(drop_queues::<S>),
        select: Some(select::<S>),
        report: Some(report::<S>),
        stats: None,
    };
    Interface::new(TENON_QUEUE_SELECTOR_IID, table)
}

unsafe fn route_of(set: &tenon_queue_set) -> Route<'_> {
    Route {
        topic: raw::text(set.topic),
        queues: Queues::new(set.queues, set.stride, set.count),
    }
}

unsafe extern "C" fn set_queues<S: Selector>(
    this: *mut c_void,
    set: *mut tenon_queue_set,
) -> tenon_status {
    let prepared = Instance::<S>::of(this).call("set_queues", |selector| {
        let state = selector.prepare(&route_of(&raw::adopt(set)));
        (*set).slot = Box::into_raw(Box::new(state)).cast();
    });
    status_of(prepared, std::ptr::null_mut())
}

unsafe extern "C" fn drop_queues<S: Selector>(this: *mut c_void, set: *mut tenon_queue_set) {
    let free = |_: &S| drop(Box::from_raw((*set).slot.cast::<S::State>()));
    let _ = Instance::of(this).call("drop_queues", free);
}

unsafe extern "C" fn select<S: Selector>(
    this: *mut c_void,
    set: *const tenon_queue_set,
    how: *const tenon_select,
) -> i32 {
    let (set, how) = (raw::adopt(set), raw::adopt(how));
    let attempt = Attempt {
        retries: how.attempt,
        last_broker: raw::text(how.last_broker),
        sharding_key: raw::str_bytes(how.sharding_key),
        properties: Properties(raw::bytes(how.properties)),
        body_bytes: how.body_bytes,
        one_way: how.flags & TENON_SELECT_ONE_WAY != 0,
    };
    let choose = |selector: &S| selector.select(&route_of(&set), &*set.slot.cast(), &attempt);
    match Instance::of(this).call("select", choose) {
        // An index that is too large stays one, so that the kit can name it.
        Ok(Some(index)) => i32::try_from(index).unwrap_or(i32::MAX),
        Ok(None) => TENON_UNSUPPORTED,
        Err(_) => TENON_INTERNAL,
    }
}

unsafe extern "C" fn report<S: Selector>(
    this: *mut c_void,
    first: *const tenon_send_report,
    stride: usize,
    n: usize,
) {
    for sent in (0..n).map(|i| raw::at(first, stride, i)) {
        let report = Report {
            queue: Queue {
                broker: raw::text(sent.broker),
                id: sent.queue_id,
            },
            latency: Duration::from_millis(sent.latency_ms.into()),
            outcome: sent.outcome,
        };
        let _ = Instance::<S>::of(this).call("report", |selector| selector.report(&report));
    }
}
