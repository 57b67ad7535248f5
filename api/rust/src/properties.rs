//! The properties of a message.
use crate::sys::{TENON_PROP_NAME_END, TENON_PROP_VALUE_END};

/// The properties of a message, read in place. A producer can put any bytes into them.
#[derive(Clone, Copy, Debug)]
pub struct Properties<'a>(pub &'a [u8]);

impl<'a> Properties<'a> {
    /// Each name with its value. A property whose name or value is empty does not count.
    pub fn iter(self) -> impl DoubleEndedIterator<Item = (&'a [u8], &'a [u8])> {
        let pairs = self.0.split(|&byte| byte == TENON_PROP_VALUE_END);
        pairs.filter_map(|pair| {
            let middle = pair.iter().position(|&byte| byte == TENON_PROP_NAME_END)?;
            let (name, value) = (&pair[..middle], &pair[middle + 1..]);
            (!name.is_empty() && !value.is_empty()).then_some((name, value))
        })
    }

    /// The value of a property. Of two with the same name, the later one counts.
    pub fn get(self, name: impl AsRef<[u8]>) -> Option<&'a [u8]> {
        let found = self.iter().rfind(|pair| pair.0 == name.as_ref());
        found.map(|pair| pair.1)
    }
}

#[cfg(test)]
mod tests {
    use super::Properties;

    #[test]
    fn they_are_read_as_tenon_prop_find_reads_them() {
        let all = Properties(b"a\x011\x02bare\x02\x01v\x02a\x012\x01x\x02a\x01\x02\x02z\x01\xff");
        assert_eq!(all.iter().count(), 3);
        assert_eq!(all.get("a"), Some(&b"2\x01x"[..]));
        assert_eq!(all.get("z"), Some(&b"\xff"[..]));
        assert_eq!(all.get("bare"), None);
        assert_eq!(all.get(""), None);
    }
}
