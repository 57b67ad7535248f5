//! Filters add a type of subscription to a broker.
use crate::entry::Interface;
use crate::error::status_of;
use crate::instance::Instance;
use crate::sys::*;
use crate::{raw, Error, Plugin, Properties, Result};
use std::os::raw::c_void;

/// What one step says about a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Verdict {
    /// The consumer does not get it.
    No = TENON_MATCH_NO,
    /// The consumer gets it.
    Yes = TENON_MATCH_YES,
    /// The next step decides. After the properties, that must be [`Filter::match_body`].
    Undecided = TENON_MATCH_UNDECIDED,
}

impl From<bool> for Verdict {
    fn from(matches: bool) -> Self {
        if matches {
            Self::Yes
        } else {
            Self::No
        }
    }
}

/// Judges a message by its tag's hash, then by its properties, then by its body. It must give the
/// same verdict every time.
///
/// A panic skips no message: in each step it counts as `Yes`.
pub trait Filter: Plugin {
    /// The types of subscription that it serves.
    const TYPES: &'static [&'static str];
    /// Information for tools. [`Filter::match_body`] is called without it too.
    const READS_BODY: bool = false;
    /// A compiled expression, which many threads use at once.
    type Expression: Send + Sync + 'static;

    /// Compiles a consumer's untrusted text, in bounded time and depth. It may run on a network
    /// thread. Text that is not UTF-8 is rejected before this call.
    fn compile(&self, of_type: &str, text: &str) -> Result<Self::Expression>;

    /// Judges by Java's hash of the tag. It must not block or allocate.
    fn match_index(&self, _expression: &Self::Expression, _tags_code: i64) -> Verdict {
        Verdict::Undecided
    }

    /// Judges by the properties. It must not block or allocate.
    fn match_properties(&self, expression: &Self::Expression, properties: Properties) -> Verdict;

    /// Judges what the properties have left undecided by its decompressed body, on a worker thread.
    fn match_body(&self, _expression: &Self::Expression, _: Properties, _body: &[u8]) -> bool {
        panic!("it leaves a message undecided and has no match_body")
    }
}

#[doc(hidden)]
pub fn interface<F: Filter>() -> Interface {
    let table = tenon_filter {
        size: raw::size::<tenon_filter>(),
        caps: if F::READS_BODY { TENON_FILTER_BODY } else { 0 },
        types: raw::lasting_list(F::TYPES.iter().copied()),
        compile: Some(compile::<F>),
        release: Some(release::<F>),
        validate: None,
        explain: None,
        match_index: Some(match_index::<F>),
        match_properties: Some(match_properties::<F>),
        match_body: Some(match_body::<F>),
    };
    Interface::new(TENON_FILTER_IID, table)
}

unsafe extern "C" fn compile<F: Filter>(
    this: *mut c_void,
    of_type: tenon_str,
    text: tenon_str,
    _flags: u32,
    out: *mut *mut tenon_filter_expr,
    err: *mut tenon_error,
) -> tenon_status {
    let compiled = Instance::<F>::of(this).try_call("compile", |filter| {
        let text = std::str::from_utf8(raw::str_bytes(text));
        let text = text.map_err(|_| Error::invalid("the expression is not UTF-8"))?;
        let expression = filter.compile(&raw::text(of_type), text)?;
        out.write(Box::into_raw(Box::new(expression)).cast());
        Ok(())
    });
    status_of(compiled, err)
}

unsafe extern "C" fn release<F: Filter>(this: *mut c_void, e: *mut tenon_filter_expr) {
    let free = |_: &F| drop(Box::from_raw(e.cast::<F::Expression>()));
    let _ = Instance::of(this).call("release", free);
}

unsafe extern "C" fn match_index<F: Filter>(
    this: *mut c_void,
    e: *const tenon_filter_expr,
    entries: *const tenon_index_entry,
    stride: usize,
    n: usize,
    out: *mut u8,
) {
    for i in 0..n {
        let tags_code = raw::at(entries, stride, i).tags_code;
        let judge = |filter: &F| filter.match_index(&*e.cast(), tags_code);
        let verdict = Instance::of(this).call("match_index", judge);
        out.add(i).write(verdict.unwrap_or(Verdict::Yes) as u8);
    }
}

unsafe extern "C" fn match_properties<F: Filter>(
    this: *mut c_void,
    e: *const tenon_filter_expr,
    texts: *const tenon_bytes,
    n: usize,
    out: *mut u8,
) {
    for (i, &text) in raw::slice(texts, n).iter().enumerate() {
        let judge = |filter: &F| filter.match_properties(&*e.cast(), Properties(raw::bytes(text)));
        let verdict = Instance::of(this).call("match_properties", judge);
        out.add(i).write(verdict.unwrap_or(Verdict::Yes) as u8);
    }
}

unsafe extern "C" fn match_body<F: Filter>(
    this: *mut c_void,
    e: *const tenon_filter_expr,
    properties: tenon_bytes,
    body: tenon_bytes,
) -> u8 {
    let properties = Properties(raw::bytes(properties));
    let judge = |filter: &F| filter.match_body(&*e.cast(), properties, raw::bytes(body));
    Verdict::from(Instance::of(this).call("match_body", judge).unwrap_or(true)) as u8
}
