//! What [`export!`](crate::export) builds on: the exported object, the factory and the descriptor.
use crate::instance::Instance;
use crate::sys::*;
use crate::{raw, Error, Plugin};
use std::ffi::CStr;
use std::os::raw::{c_char, c_void};
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicPtr, AtomicU64, Ordering};
use std::sync::Once;

/// The one plug-in of a library.
///
/// # Safety
/// Each interface is made for `Plugin`, and no other type of the library implements this trait.
pub unsafe trait Export {
    type Plugin: Plugin;
    fn interfaces() -> Vec<Interface>;
}

/// The function table of a kind.
pub struct Interface {
    iid: &'static str,
    table: *const c_void,
}

impl Interface {
    pub(crate) fn new<T>(iid: &'static str, table: T) -> Self {
        let table = Box::into_raw(Box::new(table)).cast::<c_void>();
        Self { iid, table }
    }
}

#[repr(transparent)]
pub struct Entry(tenon_entry);

// SAFETY: it is constant, and its one pointer to data is null.
unsafe impl Sync for Entry {}

impl Entry {
    pub const fn of<E: Export>() -> Self {
        Self(tenon_entry {
            magic: TENON_ENTRY_MAGIC,
            size: raw::size::<tenon_entry>(),
            abi_major: TENON_ABI_MAJOR,
            abi_minor: TENON_ABI_MINOR,
            init: None,
            deinit: None,
            get_factory: Some(get_factory::<E>),
            build_info: null(),
        })
    }
}

/// Made once and never freed.
struct Library {
    factory: tenon_factory,
    descriptor: tenon_descriptor,
    interfaces: Vec<Interface>,
}

/// Set before the host has the factory, and so before any other call.
static LIBRARY: AtomicPtr<Library> = AtomicPtr::new(null_mut());

unsafe fn library() -> &'static Library {
    &*LIBRARY.load(Ordering::Acquire)
}

fn describe<E: Export>() -> Library {
    let mut interfaces = E::interfaces();
    interfaces.push(crate::findings::interface::<E::Plugin>());
    let keys: Vec<_> = E::Plugin::OPTIONS
        .iter()
        .map(|key| key.describe())
        .collect();
    Library {
        factory: tenon_factory {
            size: raw::size::<tenon_factory>(),
            reserved0: 0,
            count: Some(count),
            descriptor: Some(descriptor),
            create: Some(create::<E::Plugin>),
        },
        descriptor: tenon_descriptor {
            size: raw::size::<tenon_descriptor>(),
            flags: TENON_PLUGIN_REPLACEABLE,
            id: raw::lasting(E::Plugin::ID),
            name: null(),
            vendor: null(),
            version: raw::lasting(E::Plugin::VERSION),
            url: null(),
            doc: raw::lasting(E::Plugin::DOC),
            interfaces: raw::lasting_list(interfaces.iter().map(|one| one.iid)),
            key_count: keys.len() as u32,
            keys: keys.leak().as_ptr(),
            reserved0: 0,
        },
        interfaces,
    }
}

/// Rust prints each panic to standard error, and a client may cause one with each request. The hook
/// belongs to this library's copy of `std`.
fn thin_out_printed_panics() {
    static PANICS: AtomicU64 = AtomicU64::new(0);
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let count = PANICS.fetch_add(1, Ordering::Relaxed) + 1;
        if count <= 16 || count.is_power_of_two() {
            print(panic);
        }
    }));
}

unsafe fn is(theirs: *const c_char, text: &str) -> bool {
    CStr::from_ptr(theirs).to_bytes() == text.as_bytes()
}

unsafe extern "C" fn get_factory<E: Export>(id: *const c_char) -> *const c_void {
    static DESCRIBED: Once = Once::new();
    if !is(id, TENON_FACTORY_IID) {
        return null();
    }
    DESCRIBED.call_once(|| {
        thin_out_printed_panics();
        LIBRARY.store(Box::into_raw(Box::new(describe::<E>())), Ordering::Release);
    });
    std::ptr::addr_of!(library().factory).cast()
}

extern "C" fn count() -> u32 {
    1
}

unsafe extern "C" fn descriptor(index: u32) -> *const tenon_descriptor {
    match index {
        0 => &library().descriptor,
        _ => null(),
    }
}

unsafe extern "C" fn create<P: Plugin>(
    id: *const c_char,
    host: *const tenon_host,
    out: *mut *const tenon_plugin,
    err: *mut tenon_error,
) -> tenon_status {
    if !is(id, P::ID) {
        return Error::new(TENON_NOT_FOUND, "unknown plug-in id").report(err);
    }
    let tenon_host {
        abi_major,
        abi_minor,
        ..
    } = raw::adopt(host);
    if abi_minor < TENON_ABI_MINOR {
        let reason = format!(
            "built for ABI {TENON_ABI_MAJOR}.{TENON_ABI_MINOR}, but the host has only \
             {abi_major}.{abi_minor}; upgrade the host"
        );
        return Error::new(TENON_INCOMPATIBLE, reason).report(err);
    }
    out.write(Instance::<P>::create(host));
    TENON_OK
}

pub(crate) unsafe fn find_interface(iid: *const c_char) -> *const c_void {
    let found = library().interfaces.iter().find(|one| is(iid, one.iid));
    found.map_or(null(), |one| one.table)
}
