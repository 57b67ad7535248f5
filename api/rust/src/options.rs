//! The options of a plug-in, declared as constants.
use crate::raw;
use crate::sys::*;
use std::time::Duration;

/// The keys of a plug-in: `&[&FIRST, &SECOND]`.
pub type Options = &'static [&'static dyn Declared];

/// A size, which an operator writes as in `"64KiB"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bytes(pub u64);

/// An option of type `bool`, `i64`, `f64`, `&str`, [`Duration`] or [`Bytes`].
/// [`Host::option`](crate::Host::option) reads it.
#[derive(Clone, Copy)]
pub struct Key<T> {
    pub(crate) name: &'static str,
    pub(crate) default: Option<T>,
    doc: &'static str,
    flags: u32,
}

impl<T: Value> Key<T> {
    /// An option with a default. `tenon plugin describe` shows `doc`.
    pub const fn new(name: &'static str, default: T, doc: &'static str) -> Self {
        Self {
            name,
            default: Some(default),
            doc,
            flags: 0,
        }
    }

    /// An option without which the plug-in does not start.
    pub const fn required(name: &'static str, doc: &'static str) -> Self {
        Self {
            name,
            default: None,
            doc,
            flags: TENON_KEY_REQUIRED,
        }
    }

    /// Marks the value as a secret.
    pub const fn secret(mut self) -> Self {
        self.flags |= TENON_KEY_SECRET;
        self
    }

    /// Lets the members of a broker group differ in the value.
    pub const fn per_node(mut self) -> Self {
        self.flags |= TENON_KEY_PER_NODE;
        self
    }
}

/// A [`Key`] of any type.
pub trait Declared: sealed::Declared {}
impl<T: Value> Declared for Key<T> {}

impl<T: Value> sealed::Declared for Key<T> {
    fn describe(&self) -> tenon_config_key {
        let default = self.default.map(|value| raw::lasting(&value.written()));
        tenon_config_key {
            size: raw::size::<tenon_config_key>(),
            type_: T::TYPE,
            name: raw::lasting(self.name),
            default_text: default.unwrap_or(std::ptr::null()),
            doc: raw::lasting(self.doc),
            flags: self.flags,
            reserved0: 0,
        }
    }
}

/// A type that an option can have.
pub trait Value: sealed::Value + Into<Self::Owned> {
    /// What reading it gives: `String` for `&str`, otherwise the type itself.
    type Owned;
    /// # Safety
    /// The host has just written `raw`.
    #[doc(hidden)]
    unsafe fn read(raw: Self::Raw) -> Self::Owned;
}

/// The host writes through a pointer to `Raw`, so other crates must not add types.
pub(crate) mod sealed {
    pub trait Declared {
        fn describe(&self) -> crate::sys::tenon_config_key;
    }

    pub trait Value: Copy {
        const TYPE: u32;
        type Raw;
        fn written(self) -> String;
    }
}

macro_rules! value {
    ($type:ty, $code:ident, $written:expr, |$raw:ident: $c:ty| -> $owned:ty { $read:expr }) => {
        impl sealed::Value for $type {
            const TYPE: u32 = $code;
            type Raw = $c;
            fn written(self) -> String {
                let write: fn(Self) -> String = $written;
                write(self)
            }
        }
        impl Value for $type {
            type Owned = $owned;
            unsafe fn read($raw: $c) -> $owned {
                $read
            }
        }
    };
}

value! { bool, TENON_TYPE_BOOL, |on| on.to_string(), |on: u32| -> bool { on != 0 } }
value! { i64, TENON_TYPE_INT, |n| n.to_string(), |n: i64| -> i64 { n } }
value! { f64, TENON_TYPE_FLOAT, |n| n.to_string(), |n: f64| -> f64 { n } }
value! { Bytes, TENON_TYPE_BYTES, |n| format!("{}B", n.0), |n: u64| -> Bytes { Bytes(n) } }
value! {
    &'static str, TENON_TYPE_STRING, String::from,
    |text: tenon_str| -> String { raw::text(text).into_owned() }
}
value! {
    Duration, TENON_TYPE_DURATION, |time| format!("{}ms", time.as_millis()),
    |ms: i64| -> Duration { Duration::from_millis(ms.max(0) as u64) }
}
