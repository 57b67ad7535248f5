//! Reads and writes the memory of the host. Callers pass only what the host gave to the running
//! call, and keep no result beyond it.
use crate::sys::*;
use std::borrow::Cow;
use std::mem::{size_of, MaybeUninit};
use std::os::raw::c_char;

pub unsafe fn slice<'a, T>(first: *const T, n: usize) -> &'a [T] {
    if n == 0 {
        &[] // the pointer may be null
    } else {
        std::slice::from_raw_parts(first, n)
    }
}

pub unsafe fn bytes<'a>(view: tenon_bytes) -> &'a [u8] {
    slice(view.ptr, view.len)
}

pub unsafe fn str_bytes<'a>(view: tenon_str) -> &'a [u8] {
    slice(view.ptr.cast(), view.len)
}

/// Clients can send any bytes as a name. Only invalid UTF-8 is copied.
pub unsafe fn text<'a>(view: tenon_str) -> Cow<'a, str> {
    String::from_utf8_lossy(str_bytes(view))
}

pub fn view(bytes: &[u8]) -> tenon_str {
    tenon_str {
        ptr: bytes.as_ptr().cast(),
        len: bytes.len(),
    }
}

/// Members beyond `bytes` are zero.
unsafe fn prefix<T: Copy>(theirs: *const u8, bytes: usize) -> T {
    let mut own = MaybeUninit::<T>::zeroed();
    theirs.copy_to(own.as_mut_ptr().cast(), bytes.min(size_of::<T>()));
    own.assume_init()
}

/// Copies a struct that begins with its size, as `tenon_adopt` does.
pub unsafe fn adopt<T: Copy>(theirs: *const T) -> T {
    prefix(theirs.cast(), theirs.cast::<u32>().read() as usize)
}

/// Copies an element of an array with a stride.
pub unsafe fn at<T: Copy>(first: *const T, stride: usize, i: usize) -> T {
    prefix(first.cast::<u8>().add(stride * i), stride)
}

pub unsafe fn put(sink: *const tenon_sink, key: &[u8], value: &[u8]) {
    let sink = adopt(sink);
    let (key, value) = (view(key), view(value));
    if let Some(put) = sink.put {
        put(sink.ctx, &tenon_kv { key, value }, 1);
    }
}

pub const fn size<T>() -> u32 {
    size_of::<T>() as u32
}

/// A C string that lives as long as the library, which is never unloaded.
pub fn lasting(text: &str) -> *const c_char {
    [text.as_bytes(), b"\0"].concat().leak().as_ptr().cast()
}

/// The same for a list of texts that ends with NULL.
pub fn lasting_list<'a>(texts: impl Iterator<Item = &'a str>) -> *const *const c_char {
    let list: Vec<_> = texts.map(lasting).chain([std::ptr::null()]).collect();
    list.leak().as_ptr()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn structs_of_older_and_newer_hosts_are_read_by_their_size() {
        let words = [8u32, 1, 2, 3, 4, 5, 6, 7];
        let first = words.as_ptr().cast::<[u32; 3]>();
        unsafe {
            assert_eq!(adopt(first), [8, 1, 0]);
            assert_eq!(at(first, 8, 1), [2, 3, 0]);
            assert_eq!(at(first, 16, 1), [4, 5, 6]);
        }
    }
}
