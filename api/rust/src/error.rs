//! Failures, and how they reach the host.
use crate::sys::*;
use std::fmt;

/// A value, or a failure for the host.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A status of the ABI with its reason. `?` turns any other error into `TENON_INVALID`.
#[derive(Debug)]
pub struct Error {
    status: tenon_status,
    text: String,
}

impl Error {
    /// `status` is a negative constant of [`sys`](crate::sys). Any other becomes `TENON_INTERNAL`.
    pub fn new(status: tenon_status, text: impl Into<String>) -> Self {
        let status = if status < 0 { status } else { TENON_INTERNAL };
        let text = text.into();
        Self { status, text }
    }

    /// An option, an expression or another argument is wrong.
    pub fn invalid(text: impl Into<String>) -> Self {
        Self::new(TENON_INVALID, text)
    }

    /// Does what `tenon_fail` does. `err` is null or comes from the host.
    pub(crate) unsafe fn report(&self, err: *mut tenon_error) -> tenon_status {
        if let Some(err) = err.as_mut() {
            err.len = self.text.len();
            if !err.buf.is_null() && err.cap > 0 {
                let mut n = self.text.len().min(err.cap - 1);
                while !self.text.is_char_boundary(n) {
                    n -= 1;
                }
                err.buf.copy_from(self.text.as_ptr().cast(), n);
                err.buf.add(n).write(0);
            }
        }
        self.status
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl<E: std::error::Error> From<E> for Error {
    fn from(error: E) -> Self {
        Self::invalid(error.to_string())
    }
}

/// `err` is null or comes from the host.
pub(crate) unsafe fn status_of(result: Result<()>, err: *mut tenon_error) -> tenon_status {
    result.map_or_else(|error| error.report(err), |()| TENON_OK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_cut_between_characters_and_within_its_room() {
        for (cap, written) in [(0, "#####"), (1, "\0####"), (3, "a\0###"), (4, "aé\0#")] {
            let mut room = *b"#####";
            let mut err: tenon_error = unsafe { std::mem::zeroed() };
            (err.buf, err.cap) = (room.as_mut_ptr().cast(), cap);
            assert_eq!(
                unsafe { Error::invalid("aéb").report(&mut err) },
                TENON_INVALID
            );
            assert_eq!((&room[..], err.len), (written.as_bytes(), 4));
        }
    }

    #[test]
    fn an_error_never_looks_like_success() {
        let status = unsafe { Error::new(TENON_OK, "").report(std::ptr::null_mut()) };
        assert_eq!(status, TENON_INTERNAL);
    }
}
