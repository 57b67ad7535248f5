//! The life cycle of an instance, and the guard that every call into the author's code passes.
use crate::entry::find_interface;
use crate::error::status_of;
use crate::sys::*;
use crate::{raw, Error, Host, Log, Plugin, Result};
use std::any::Any;
use std::os::raw::{c_char, c_void};
use std::panic::{catch_unwind, AssertUnwindSafe};
use std::sync::atomic::AtomicU64;
use std::sync::Mutex;

/// What `self` points to in every function of the ABI.
pub struct Instance<P> {
    table: tenon_plugin,
    host: tenon_host,
    guard: Guard,
    plugin: Option<P>,
    /// An interceptor's last state and version, which stand in for those that a panic withholds.
    pub last_state: Mutex<Vec<u8>>,
    pub last_version: AtomicU64,
}

#[derive(Default)]
struct Guard {
    log: Log,
}

impl Guard {
    fn run<T>(&self, function: &str, call: impl FnOnce() -> T) -> Result<T> {
        catch_unwind(AssertUnwindSafe(call)).map_err(|panic| self.caught(function, panic))
    }

    /// The panic's own text goes to operators alone, because a client may get the error.
    #[cold]
    fn caught(&self, function: &str, panic: Box<dyn Any + Send>) -> Error {
        let owned = panic.downcast_ref::<String>().map(String::as_str);
        let reason = owned.or_else(|| panic.downcast_ref::<&str>().copied());
        self.log.failed(function, reason.unwrap_or("unknown"));
        if reason.is_none() {
            std::mem::forget(panic); // to drop a value of the author's could panic again
        }
        Error::new(
            TENON_INTERNAL,
            format!("the plug-in panicked in {function}"),
        )
    }
}

impl<P: Plugin> Instance<P> {
    /// The host owns the result until it calls `destroy`.
    pub unsafe fn create(host: *const tenon_host) -> *const tenon_plugin {
        let instance = Box::into_raw(Box::new(Self {
            table: tenon_plugin {
                size: raw::size::<tenon_plugin>(),
                reserved0: 0,
                self_: std::ptr::null_mut(),
                init: Some(Self::init),
                activate: Some(Self::activate),
                quiesce: None,
                deactivate: Some(Self::deactivate),
                destroy: Some(Self::destroy),
                get_interface: Some(get_interface),
                reconfigure: None,
                status: Some(Self::status),
            },
            host: raw::adopt(host),
            guard: Guard::default(),
            plugin: None,
            last_state: Mutex::default(),
            last_version: AtomicU64::default(),
        }));
        (*instance).table.self_ = instance.cast();
        std::ptr::addr_of!((*instance).table)
    }

    /// `this` is the `self` of a running call.
    pub unsafe fn of<'a>(this: *mut c_void) -> &'a Self {
        &*this.cast()
    }

    /// Calls the author's code. A panic becomes the error.
    pub fn call<T>(&self, function: &str, call: impl FnOnce(&P) -> T) -> Result<T> {
        match &self.plugin {
            Some(plugin) => self.guard.run(function, || call(plugin)),
            None => Err(Error::new(TENON_NOT_READY, "init has not succeeded")),
        }
    }

    /// The same for code that can fail.
    pub fn try_call<T>(&self, function: &str, call: impl FnOnce(&P) -> Result<T>) -> Result<T> {
        self.call(function, call)?
    }

    unsafe extern "C" fn init(this: *mut c_void, err: *mut tenon_error) -> tenon_status {
        let Self { host, guard, .. } = Self::of(this);
        let made = guard.run("init", || P::new(&Host::new(*host, guard.log.clone())?));
        let keep = |plugin| (*this.cast::<Self>()).plugin = Some(plugin);
        status_of(made.and_then(|made| made).map(keep), err)
    }

    unsafe extern "C" fn activate(this: *mut c_void, err: *mut tenon_error) -> tenon_status {
        status_of(Self::of(this).try_call("activate", P::activate), err)
    }

    unsafe extern "C" fn deactivate(this: *mut c_void) {
        let _ = Self::of(this).call("deactivate", P::deactivate);
    }

    unsafe extern "C" fn destroy(this: *mut c_void) {
        let Self { guard, plugin, .. } = *Box::from_raw(this.cast::<Self>());
        let _ = guard.run("destroy", || drop(plugin));
        guard.log.disconnect();
    }

    unsafe extern "C" fn status(this: *mut c_void, out: *const tenon_sink) {
        for (key, value) in Self::of(this).call("status", P::status).unwrap_or_default() {
            raw::put(out, key.as_bytes(), value.as_bytes());
        }
    }
}

unsafe extern "C" fn get_interface(_: *mut c_void, iid: *const c_char) -> *const c_void {
    find_interface(iid)
}
