//! The services of the host: options and the log.
use crate::sys::*;
use crate::{raw, Error, Key, Result, Value};
use std::ffi::{CStr, CString};
use std::mem::MaybeUninit;
use std::os::raw::c_void;
use std::sync::{Arc, PoisonError, RwLock};

/// The broker, name server or client that loads the plug-in, during [`Plugin::new`](crate::Plugin::new).
pub struct Host {
    table: tenon_host,
    log: Log,
}

impl Host {
    /// Connects `log` to the host. The result must not outlive the instance's `init`.
    pub(crate) unsafe fn new(table: tenon_host, log: Log) -> Result<Self> {
        let host = Self { table, log };
        let service = host.service(TENON_HOST_LOG_IID)?;
        host.log.connect(Some(Writer {
            service,
            ctx: table.ctx,
        }));
        Ok(host)
    }

    /// `T` is the table of that service.
    unsafe fn service<T: Copy>(&self, iid: &str) -> Result<T> {
        let name = CString::new(iid)?;
        let get = self.table.get_interface;
        match get.map(|get| get(self.table.ctx, name.as_ptr())) {
            Some(table) if !table.is_null() => Ok(raw::adopt(table.cast())),
            _ => Err(lacks(iid)),
        }
    }

    /// The value of an option, or its default. An error names the place in the operator's file.
    pub fn option<T: Value>(&self, key: &Key<T>) -> Result<T::Owned> {
        let mut value = MaybeUninit::<T::Raw>::zeroed();
        let mut reason = [0; 1024];
        let mut err = tenon_error {
            size: raw::size::<tenon_error>(),
            os_errno: 0,
            retry_ms: 0,
            reserved0: 0,
            buf: reason.as_mut_ptr(),
            cap: reason.len(),
            len: 0,
        };
        // SAFETY: this is inside of init, and T::Raw is what the host writes for T::TYPE.
        unsafe {
            let config: tenon_host_config = self.service(TENON_HOST_CONFIG_IID)?;
            let functions = config.root.zip(config.get);
            let (root, get) = functions.ok_or_else(|| lacks(TENON_HOST_CONFIG_IID))?;
            let (ctx, name) = (self.table.ctx, raw::view(key.name.as_bytes()));
            match get(
                ctx,
                root(ctx),
                name,
                T::TYPE,
                value.as_mut_ptr().cast(),
                &mut err,
            ) {
                TENON_NOT_FOUND => key
                    .default
                    .map(T::into)
                    .ok_or_else(|| Error::invalid(format!("option {} is required", key.name))),
                status if status < 0 => Err(Error::new(
                    status,
                    CStr::from_ptr(err.buf).to_string_lossy(),
                )),
                _ => Ok(T::read(value.assume_init())),
            }
        }
    }

    /// The host's log, to keep.
    pub fn log(&self) -> Log {
        self.log.clone()
    }
}

fn lacks(iid: &str) -> Error {
    Error::new(TENON_UNSUPPORTED, format!("the host lacks {iid}"))
}

/// How serious a line of the log is.
#[allow(missing_docs)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub enum Level {
    Trace = TENON_LOG_TRACE,
    Debug = TENON_LOG_DEBUG,
    Info = TENON_LOG_INFO,
    Warn = TENON_LOG_WARN,
    Error = TENON_LOG_ERROR,
}

struct Writer {
    service: tenon_host_log,
    ctx: *mut c_void,
}

// SAFETY: the log service may be called from any thread.
unsafe impl Send for Writer {}
unsafe impl Sync for Writer {}

/// Writes to the host's log from any thread. It writes nothing once its instance is destroyed, or
/// if it was made by `default`, as in a test.
#[derive(Clone, Default)]
pub struct Log(Arc<RwLock<Option<Writer>>>);

impl Log {
    /// Writes one line, with the plug-in's id and each field as `key=value`.
    pub fn write(&self, level: Level, text: &str, fields: &[(&str, &str)]) {
        let view = |text: &str| raw::view(text.as_bytes());
        let pair = |field: &(&str, &str)| tenon_kv {
            key: view(field.0),
            value: view(field.1),
        };
        let fields: Vec<_> = fields.iter().map(pair).collect();
        let writer = self.0.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(Writer {
            service: tenon_host_log {
                write: Some(write), ..
            },
            ctx,
        }) = *writer
        {
            // SAFETY: destroy disconnects the log, and waits for this lock to do so.
            unsafe { write(ctx, level as i32, view(text), fields.as_ptr(), fields.len()) }
        }
    }

    /// Tells the host that a method could not do its work, as the crate does for a panic. Returns
    /// false if this log has no host.
    pub fn failed(&self, method: &str, reason: &str) -> bool {
        let view = |text: &str| raw::view(text.as_bytes());
        let writer = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let host = writer
            .as_ref()
            .and_then(|to| Some((to.service.failed?, to.ctx)));
        if let Some((failed, ctx)) = host {
            // SAFETY: as in `write`.
            unsafe { failed(ctx, view(method), view(reason)) }
        }
        host.is_some()
    }

    fn connect(&self, writer: Option<Writer>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = writer;
    }

    pub(crate) fn disconnect(&self) {
        self.connect(None);
    }
}
