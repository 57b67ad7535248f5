//! What the host gets from calls that panic, where the conformance kit would accept any valid result.
use ::tenon_plugin::interceptor::{Interceptor, Rejection, Request};
use ::tenon_plugin::selector::{Attempt, Route, Selector};
use ::tenon_plugin::sys::*;
use ::tenon_plugin::txn_check::{Action, Exhausted, Half, TxnCheck};
use ::tenon_plugin::{Finding, Host, Plugin, Result, Severity};
use std::ffi::CString;
use std::mem::{size_of, zeroed};
use std::os::raw::{c_char, c_void};
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicBool, Ordering};

/// Tells its state, that state's version and its findings once, and panics from then on.
#[derive(Default)]
struct Brittle {
    told_version: AtomicBool,
    told_state: AtomicBool,
    told_findings: AtomicBool,
}

impl Plugin for Brittle {
    const ID: &'static str = "test.brittle";
    const VERSION: &'static str = "1.0.0";
    const DOC: &'static str = "panics";

    fn new(_: &Host) -> Result<Self> {
        Ok(Self::default())
    }

    fn findings(&self) -> Vec<Finding> {
        assert!(!self.told_findings.swap(true, Ordering::Relaxed));
        vec![Finding {
            severity: Severity::Critical,
            id: "brittle",
            cause: "it is about to panic".into(),
            remedy: "none".into(),
            page: "",
        }]
    }
}

impl TxnCheck for Brittle {
    fn next_round(&self, _: i64) -> i64 {
        panic!()
    }

    fn decide(&self, half: &Half, _: i64) -> Result<Action> {
        assert_eq!(half.checks_sent, 0);
        Ok(Action::Check)
    }

    fn exhausted(&self, _: &Half) -> Exhausted {
        panic!()
    }
}

impl Selector for Brittle {
    type State = ();

    fn select(&self, _: &Route, _: &(), _: &Attempt) -> Option<usize> {
        panic!()
    }
}

impl Interceptor for Brittle {
    const KEEPS_STATE: bool = true;

    fn before(&self, _: &Request) -> Result<(), Rejection> {
        Ok(())
    }

    fn state_version(&self) -> u64 {
        assert!(!self.told_version.swap(true, Ordering::Relaxed));
        7
    }

    fn export_state(&self) -> Vec<u8> {
        assert!(!self.told_state.swap(true, Ordering::Relaxed));
        b"accounts".to_vec()
    }
}

::tenon_plugin::export!(Brittle: txn_check, selector, interceptor);

extern "C" {
    static tenon_plugin_entry: tenon_entry;
}

unsafe fn sized<T>() -> T {
    let mut one: T = zeroed();
    std::ptr::addr_of_mut!(one)
        .cast::<u32>()
        .write(size_of::<T>() as u32);
    one
}

extern "C" fn silent_log(_: *mut c_void, _: *const c_char) -> *const c_void {
    static LOG: tenon_host_log = tenon_host_log {
        size: 8,
        level: 0,
        enabled: None,
        write: None,
        failed: None,
    };
    std::ptr::addr_of!(LOG).cast()
}

unsafe fn create(abi_minor: u16, out: &mut *const tenon_plugin) -> tenon_status {
    let text = |text| CString::new(text).unwrap();
    let factory = tenon_plugin_entry.get_factory.unwrap()(text(TENON_FACTORY_IID).as_ptr());
    let create = (*factory.cast::<tenon_factory>()).create.unwrap();
    let host = tenon_host {
        abi_major: TENON_ABI_MAJOR,
        abi_minor,
        get_interface: Some(silent_log),
        ..sized()
    };
    create(text(Brittle::ID).as_ptr(), &host, out, null_mut())
}

/// Gives the table of one kind and the `self` of a new instance to `test`.
unsafe fn with<T>(iid: &str, test: impl FnOnce(&T, *mut c_void)) {
    let text = |text| CString::new(text).unwrap();
    let mut made = null();
    assert_eq!(create(TENON_ABI_MINOR, &mut made), TENON_OK);
    let plugin = *made;
    assert_eq!(plugin.init.unwrap()(plugin.self_, null_mut()), TENON_OK);
    let table = plugin.get_interface.unwrap()(plugin.self_, text(iid).as_ptr());
    test(&*table.cast(), plugin.self_);
    plugin.destroy.unwrap()(plugin.self_);
}

#[test]
fn an_older_host_which_might_not_hear_of_a_panic_gets_no_instance() {
    let mut made = null();
    let status = unsafe { create(TENON_ABI_MINOR - 1, &mut made) };
    assert_eq!((status, made), (TENON_INCOMPATIBLE, null()));
}

#[test]
fn a_transaction_stays_pending_and_holds_up_no_other() {
    unsafe {
        with(TENON_TXN_CHECK_IID, |check: &tenon_txn_check, this| {
            let halves = [
                tenon_half {
                    checks_sent: 1,
                    ..zeroed()
                },
                zeroed(),
            ];
            let mut verdicts: [tenon_half_verdict; 2] = zeroed();
            let status = check.decide.unwrap()(
                this,
                &sized(),
                halves.as_ptr(),
                size_of::<tenon_half>(),
                2,
                verdicts.as_mut_ptr(),
                size_of::<tenon_half_verdict>(),
                null_mut(),
            );
            assert_eq!(status, TENON_OK);
            assert_eq!(
                verdicts.map(|one| one.action),
                [TENON_TXN_LATER, TENON_TXN_CHECK]
            );
            assert_eq!(
                check.exhausted.unwrap()(this, &halves[0]),
                TENON_EXHAUSTED_KEEP
            );
            assert_eq!(check.next_round.unwrap()(this, 5000), 6000);
        });
    }
}

#[test]
fn the_client_chooses_the_queue() {
    unsafe {
        with(
            TENON_QUEUE_SELECTOR_IID,
            |selector: &tenon_selector, this| {
                let mut set = sized();
                assert_eq!(selector.set_queues.unwrap()(this, &mut set), TENON_OK);
                assert!(selector.select.unwrap()(this, &set, &sized()) < 0);
                selector.drop_queues.unwrap()(this, &mut set);
            },
        );
    }
}

#[test]
fn replicas_get_the_last_state_and_not_an_empty_one() {
    unsafe extern "C" fn keep(ctx: *mut c_void, pair: *const tenon_kv, _: usize) {
        let value = (*pair).value;
        *ctx.cast::<Vec<u8>>() = std::slice::from_raw_parts(value.ptr.cast(), value.len).to_vec();
    }
    unsafe {
        with(TENON_INTERCEPTOR_IID, |table: &tenon_interceptor, this| {
            for _ in 0..2 {
                let mut state = Vec::<u8>::new();
                let ctx = std::ptr::addr_of_mut!(state).cast();
                table.export_state.unwrap()(
                    this,
                    &tenon_sink {
                        ctx,
                        put: Some(keep),
                        ..sized()
                    },
                );
                assert_eq!(state, b"accounts");
                assert_eq!(table.state_version.unwrap()(this), 7);
            }
        });
    }
}

#[test]
fn a_plug_in_that_cannot_tell_its_findings_does_not_pass_for_sound() {
    unsafe extern "C" fn put(ctx: *mut c_void, finding: *const tenon_finding) {
        let tenon_finding { id, severity, .. } = *finding;
        let id = String::from_utf8_lossy(std::slice::from_raw_parts(id.ptr.cast(), id.len));
        (*ctx.cast::<Vec<String>>()).push(format!("{id} {severity}"));
    }
    unsafe {
        with(TENON_FINDINGS_IID, |findings: &tenon_findings, this| {
            let mut seen = Vec::<String>::new();
            let sink = tenon_finding_sink {
                ctx: std::ptr::addr_of_mut!(seen).cast(),
                put: Some(put),
                ..sized()
            };
            findings.list.unwrap()(this, &sink);
            findings.list.unwrap()(this, &sink);
            assert_eq!(seen, ["brittle 2", "findings_invalid 1"]);
        })
    }
}
