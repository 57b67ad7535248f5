//! Blocking C functions over the S3 client of `object_store`. `../shim.h` has their contracts.

use std::ffi::{c_char, c_void, CStr};
use std::future::Future;
use std::panic::{catch_unwind, AssertUnwindSafe};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{select, Either};
use futures::TryStreamExt;
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::path::Path;
use object_store::{ClientOptions, GetOptions, ObjectStore, RetryConfig};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

// Values of tenon::Errc.
const NOT_FOUND: i32 = -3;
const TIMEOUT: i32 = -12;
const IO: i32 = -17;
const CORRUPT: i32 = -18;
const DENIED: i32 = -19;
const CANCELLED: i32 = -22;
const INTERNAL: i32 = -25;

/// Less than the ten seconds for which a broker parks a read, so that its client gets the reason.
const SILENCE_MAX: Duration = Duration::from_secs(8);
const UPLOAD_BYTES_PER_SECOND_MIN: u64 = 256 * 1024;
const ROLE_VARIABLES: [&str; 5] = [
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_ENDPOINT_URL_STS",
    "AWS_ROLE_SESSION_NAME",
];
/// How servers reject an upload for a header that it has or lacks.
const HEADER_ERRORS: [&str; 4] =
    ["InvalidArgument:", "InvalidRequest:", "MissingContentMD5:", "501 Not Implemented"];

#[repr(C)]
pub struct Options {
    bucket: *const c_char,
    endpoint: *const c_char,
    region: *const c_char,
    access_key: *const c_char,
    secret_key: *const c_char,
    session_token: *const c_char,
    path_style: bool,
    role: bool,
}

type Reason = [u8; 400];
type Listed = unsafe extern "C" fn(*mut c_void, *const u8, usize, u64, i64) -> bool;

struct Failure(i32, String);

impl Failure {
    fn may_be_about_a_header(&self) -> bool {
        HEADER_ERRORS.iter().any(|code| self.1.contains(code))
    }
}

fn between<'a>(text: &'a str, open: &str, close: &str) -> Option<&'a str> {
    Some(text.split_once(open)?.1.split_once(close)?.0)
}

impl From<object_store::Error> for Failure {
    fn from(error: object_store::Error) -> Self {
        use object_store::Error::{NotFound, PermissionDenied, Unauthenticated};
        let mut root: &dyn std::error::Error = &error;
        while let Some(source) = root.source() {
            root = source;
        }
        let text = root.to_string();
        let code = between(&text, "<Code>", "</Code>");
        let status = match (&error, code) {
            // The 404 of a missing bucket, or of a proxy, says nothing about the object.
            (NotFound { .. }, Some("NoSuchKey")) => NOT_FOUND,
            (_, Some("InvalidRange")) => CORRUPT,
            (PermissionDenied { .. } | Unauthenticated { .. }, _) => DENIED,
            _ => IO,
        };
        // The rest of an error document can repeat the request, with its session token.
        let reason = match code {
            Some(code) => {
                format!("{code}: {}", between(&text, "<Message>", "</Message>").unwrap_or(""))
            }
            None => text.split('<').next().unwrap_or("").to_owned(),
        };
        Self(status, reason.trim_end_matches([':', ' ', '\n']).to_owned())
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self(IO, error.to_string())
    }
}

struct Clients {
    pooled: AmazonS3,
    /// These two keep no connection, so that each upload can have a runtime of its own.
    with_checksum: AmazonS3,
    without_checksum: AmazonS3,
    runtime: Runtime,
}

pub struct Bucket {
    builder: AmazonS3Builder,
    allow_http: bool,
    /// Object Lock demands a checksum header, and some servers reject it.
    sends_checksum: AtomicBool,
    clients: Mutex<Option<Arc<Clients>>>,
    cancelled: watch::Sender<bool>,
}

impl Bucket {
    /// They are made at the first request.
    fn clients(&self) -> Result<Arc<Clients>, Failure> {
        let mut slot = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(clients) = slot.as_ref() {
            return Ok(Arc::clone(clients));
        }
        let builder = |idle_max| {
            let options = ClientOptions::new()
                .with_allow_http(self.allow_http)
                .with_connect_timeout(Duration::from_secs(3))
                .with_timeout_disabled()
                .with_pool_idle_timeout(Duration::from_secs(15))
                .with_pool_max_idle_per_host(idle_max);
            self.builder.clone().with_client_options(options)
        };
        let clients = Clients {
            pooled: builder(32).build()?,
            with_checksum: builder(0).with_checksum_algorithm(Checksum::SHA256).build()?,
            without_checksum: builder(0).build()?,
            runtime: Builder::new_multi_thread()
                .worker_threads(2)
                .thread_name("s3")
                .enable_all()
                .build()?,
        };
        Ok(Arc::clone(slot.insert(Arc::new(clients))))
    }

    async fn within<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, Failure> {
        let mut receiver = self.cancelled.subscribe();
        let cancelled = pin!(receiver.wait_for(|&is| is));
        let work = pin!(tokio::time::timeout(limit, work));
        let first = select(cancelled, work).await;
        match first {
            Either::Left(_) => Err(Failure(CANCELLED, "cancelled".to_owned())),
            Either::Right((Err(_), _)) => {
                Err(Failure(TIMEOUT, format!("no response within {} s", limit.as_secs())))
            }
            Either::Right((Ok(outcome), _)) => Ok(outcome?),
        }
    }
}

unsafe fn text(pointer: *const c_char) -> String {
    CStr::from_ptr(pointer).to_string_lossy().into_owned()
}

/// Runs one request, and turns its failure or panic into a status and a reason.
unsafe fn request(
    bucket: &Bucket,
    key: *const c_char,
    reason: &mut Reason,
    run: impl FnOnce(&Clients, &Path) -> Result<(), Failure>,
) -> i32 {
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        let path = Path::parse(text(key)).map_err(object_store::Error::from)?;
        run(&*bucket.clients()?, &path)
    }));
    let Err(Failure(status, why)) =
        outcome.unwrap_or_else(|_| Err(Failure(INTERNAL, "the S3 client has panicked".to_owned())))
    else {
        return 0;
    };
    reason.fill(0);
    let room = reason.len() - 1;
    for (to, byte) in reason.iter_mut().zip(why.bytes().take(room)) {
        *to = if byte.is_ascii_graphic() && byte != b'"' { byte } else { b' ' };
    }
    status
}

/// # Safety
/// Each text of `options` ends with a zero.
#[no_mangle]
pub unsafe extern "C" fn tenon_s3_open(options: &Options) -> Box<Bucket> {
    let retry = RetryConfig {
        max_retries: 3,
        retry_timeout: Duration::from_secs(4),
        ..RetryConfig::default()
    };
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(text(options.bucket))
        .with_region(text(options.region))
        .with_virtual_hosted_style_request(!options.path_style)
        .with_retry(retry);
    let endpoint = text(options.endpoint);
    if !endpoint.is_empty() {
        builder = builder.with_endpoint(&endpoint);
    }
    if options.role {
        for name in ROLE_VARIABLES {
            let value = std::env::var(name).ok().filter(|value| !value.is_empty());
            if let (Ok(key), Some(value)) = (name.to_ascii_lowercase().parse(), value) {
                builder = builder.with_config(key, value);
            }
        }
    } else {
        // Trap: even empty keys must be set, or the crate asks the cloud's metadata service.
        builder = builder
            .with_access_key_id(text(options.access_key))
            .with_secret_access_key(text(options.secret_key));
        let token = text(options.session_token);
        if !token.is_empty() {
            builder = builder.with_token(token);
        }
    }
    Box::new(Bucket {
        builder,
        allow_http: endpoint.starts_with("http://"),
        sends_checksum: AtomicBool::new(true),
        clients: Mutex::new(None),
        cancelled: watch::Sender::new(false),
    })
}

#[no_mangle]
pub extern "C" fn tenon_s3_close(bucket: Box<Bucket>) {
    let clients = bucket.clients.into_inner().unwrap_or_else(PoisonError::into_inner);
    if let Some(clients) = clients.and_then(Arc::into_inner) {
        clients.runtime.shutdown_timeout(Duration::from_secs(1)); // a name lookup may hang
    }
}

#[no_mangle]
pub extern "C" fn tenon_s3_cancel(bucket: &Bucket) {
    bucket.cancelled.send_replace(true);
}

/// # Safety
/// `key` ends with a zero, and `content` has `bytes` bytes.
#[no_mangle]
pub unsafe extern "C" fn tenon_s3_put(
    bucket: &Bucket,
    key: *const c_char,
    content: *const u8,
    bytes: usize,
    reason: &mut Reason,
) -> i32 {
    request(bucket, key, reason, |clients, path| {
        // The content is borrowed. Only tasks of this runtime see it, and they end with the runtime.
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let body = if bytes == 0 {
            Bytes::new()
        } else {
            Bytes::from_static(std::slice::from_raw_parts(content, bytes))
        };
        let limit = SILENCE_MAX + Duration::from_secs(bytes as u64 / UPLOAD_BYTES_PER_SECOND_MIN);
        let put = |checksum| {
            let client = if checksum { &clients.with_checksum } else { &clients.without_checksum };
            runtime.block_on(bucket.within(limit, client.put(path, body.clone().into()))).map(drop)
        };
        let checksum = bucket.sends_checksum.load(Ordering::Relaxed);
        let mut outcome = put(checksum);
        if outcome.as_ref().is_err_and(Failure::may_be_about_a_header) && put(!checksum).is_ok() {
            bucket.sends_checksum.store(!checksum, Ordering::Relaxed);
            outcome = Ok(());
        }
        runtime.shutdown_background();
        outcome
    })
}

/// # Safety
/// `key` ends with a zero, and `out` has `bytes` bytes.
#[no_mangle]
pub unsafe extern "C" fn tenon_s3_get(
    bucket: &Bucket,
    key: *const c_char,
    at: u64,
    out: *mut u8,
    bytes: usize,
    reason: &mut Reason,
) -> i32 {
    request(bucket, key, reason, |clients, path| {
        clients.runtime.block_on(async {
            let range = at..at.saturating_add(bytes as u64);
            let options = GetOptions { range: Some(range.clone().into()), ..GetOptions::default() };
            let response =
                bucket.within(SILENCE_MAX, clients.pooled.get_opts(path, options)).await?;
            if response.range != range {
                return Err(Failure(CORRUPT, "the object is too short".to_owned()));
            }
            let mut chunks = response.into_stream();
            let mut rest = std::slice::from_raw_parts_mut(out, bytes);
            while let Some(chunk) = bucket.within(SILENCE_MAX, chunks.try_next()).await? {
                std::io::Write::write_all(&mut rest, &chunk)
                    .map_err(|_| Failure(IO, "the response is too long".to_owned()))?;
            }
            if rest.is_empty() {
                Ok(())
            } else {
                Err(Failure(IO, "the response is cut short".to_owned()))
            }
        })
    })
}

/// # Safety
/// `prefix` ends with a zero, and `each` can be called with `context`.
#[no_mangle]
pub unsafe extern "C" fn tenon_s3_list(
    bucket: &Bucket,
    prefix: *const c_char,
    each: Listed,
    context: *mut c_void,
    reason: &mut Reason,
) -> i32 {
    request(bucket, prefix, reason, |clients, path| {
        clients.runtime.block_on(async {
            let mut objects = clients.pooled.list(Some(path));
            while let Some(object) = bucket.within(4 * SILENCE_MAX, objects.try_next()).await? {
                let key: &str = object.location.as_ref();
                if !each(
                    context,
                    key.as_ptr(),
                    key.len(),
                    object.size,
                    object.last_modified.timestamp_millis(),
                ) {
                    return Err(Failure(IO, "out of memory".to_owned()));
                }
            }
            Ok(())
        })
    })
}

/// # Safety
/// `key` ends with a zero.
#[no_mangle]
pub unsafe extern "C" fn tenon_s3_delete(
    bucket: &Bucket,
    key: *const c_char,
    reason: &mut Reason,
) -> i32 {
    request(bucket, key, reason, |clients, path| {
        match clients.runtime.block_on(bucket.within(SILENCE_MAX, clients.pooled.delete(path))) {
            Err(Failure(NOT_FOUND, _)) => Ok(()),
            outcome => outcome,
        }
    })
}
