//! A filter: the subscription PREFIX:eu selects messages whose property "region" begins with "eu".
// [plug-in]
use tenon_plugin::filter::{Filter, Verdict};
use tenon_plugin::{Error, Host, Key, Options, Plugin, Properties, Result};

const PROPERTY: Key<&str> = Key::new(
    "property",
    "region",
    "the property whose beginning is compared",
);

struct Prefix {
    property: String,
}

impl Plugin for Prefix {
    const ID: &'static str = "org.example.template";
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const DOC: &'static str = "filters by the beginning of a property";
    const OPTIONS: Options = &[&PROPERTY];

    fn new(host: &Host) -> Result<Self> {
        let property = host.option(&PROPERTY)?;
        Ok(Self { property })
    }
}

impl Filter for Prefix {
    const TYPES: &'static [&'static str] = &["PREFIX"];
    type Expression = String;

    fn compile(&self, _type: &str, text: &str) -> Result<String> {
        if text.is_empty() || text.len() > 255 {
            return Err(Error::invalid("a prefix has 1 to 255 bytes"));
        }
        Ok(text.to_owned())
    }

    fn match_properties(&self, prefix: &String, properties: Properties) -> Verdict {
        let value = properties.get(&self.property).unwrap_or_default();
        value.starts_with(prefix.as_bytes()).into()
    }
}

tenon_plugin::export!(Prefix: filter);
// [/plug-in]
