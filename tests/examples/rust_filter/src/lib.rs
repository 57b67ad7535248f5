//! A filter in Rust: HAS:coupon selects messages that have the property "coupon".
#![forbid(unsafe_code)]

use tenon_plugin::filter::{Filter, Verdict};
use tenon_plugin::{Error, Host, Plugin, Properties, Result};

struct Has;

impl Plugin for Has {
    const ID: &'static str = "org.example.has-filter";
    const VERSION: &'static str = "1.0.0";
    const DOC: &'static str = "selects messages that have a property";

    fn new(_: &Host) -> Result<Self> {
        Ok(Self)
    }
}

impl Filter for Has {
    const TYPES: &'static [&'static str] = &["HAS"];
    type Expression = String;

    fn compile(&self, _type: &str, name: &str) -> Result<String> {
        if name.is_empty() || name.len() > 255 {
            return Err(Error::invalid("the name of a property has 1 to 255 bytes"));
        }
        Ok(name.to_owned())
    }

    fn match_properties(&self, name: &String, properties: Properties) -> Verdict {
        properties.get(name).is_some().into()
    }
}

tenon_plugin::export!(Has: filter);
