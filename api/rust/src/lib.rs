//! Plug-ins for the Tenon message broker in safe Rust.
//!
//! Implement [`Plugin`] and the trait of a kind for one type, and name it in [`export!`]. The
//! kinds are [`filter`], [`selector`], [`allocator`], [`txn_check`] and [`interceptor`].
//! `tenon plugin new NAME --kind KIND --lang rust` writes such a project.
//!
//! No panic reaches the host. It is logged and counted, and the call ends as its method says.
#![warn(missing_docs)]

#[cfg(panic = "abort")]
compile_error!("with panic = \"abort\", a panic of the plug-in would end the broker; remove it");

pub mod allocator;
#[doc(hidden)]
pub mod entry;
mod error;
pub mod filter;
mod findings;
mod host;
mod instance;
pub mod interceptor;
mod options;
mod properties;
mod raw;
pub mod selector;
pub mod sys;
pub mod txn_check;

pub use error::{Error, Result};
pub use findings::{Finding, Severity};
pub use host::{Host, Level, Log};
pub use options::{Bytes, Declared, Key, Options, Value};
pub use properties::Properties;

/// An instance of a plug-in, which many threads call at once. A reload makes a second one before
/// it drops the first.
pub trait Plugin: Sized + Send + Sync + 'static {
    /// Up to 64 lower-case letters, digits, dots and hyphens, as in `org.example.audit`.
    const ID: &'static str;
    /// Such as `1.0.0`.
    const VERSION: &'static str;
    /// One line for `tenon plugin list`.
    const DOC: &'static str;
    /// The keys that [`Plugin::new`] reads.
    const OPTIONS: Options = &[];

    /// Reads the options. An error or a panic stops the start or the reload.
    fn new(host: &Host) -> Result<Self>;

    /// Starts threads, if there are any. An error or a panic stops the start or the reload.
    fn activate(&self) -> Result<()> {
        Ok(())
    }

    /// Joins what [`Plugin::activate`] has started.
    fn deactivate(&self) {}

    /// Names and values for `tenon --json plugin status`.
    fn status(&self) -> Vec<(String, String)> {
        Vec::new()
    }

    /// What is wrong now, 16 at most. A broker asks every second, so wait for no disk and no peer.
    fn findings(&self) -> Vec<Finding> {
        Vec::new()
    }
}

/// Makes a type the plug-in of this library: `export!(Audit: interceptor)`. Behind the colon stand
/// the modules of its kinds, with commas between them.
#[macro_export]
macro_rules! export {
    ($plugin:ty: $($kind:ident),+) => {
        const _: () = {
            struct TenonExport;
            unsafe impl $crate::entry::Export for TenonExport {
                type Plugin = $plugin;
                fn interfaces() -> ::std::vec::Vec<$crate::entry::Interface> {
                    ::std::vec![$($crate::$kind::interface::<$plugin>()),+]
                }
            }
            #[export_name = "tenon_plugin_entry"]
            static ENTRY: $crate::entry::Entry = $crate::entry::Entry::of::<TenonExport>();
        };
    };
}
