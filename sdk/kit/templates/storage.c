/* A durable storage. The log is a row of segment files. The queues are in memory, and each start
 * rebuilds them from the log and from the file "state", which has what the log does not tell.
 * It has no search by time or key and no LMQs, and it cannot be replicated. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <tenon/abi/described.h>
#include <tenon/abi/options.h>
#include <tenon/abi/storage.h>
#include <unistd.h>

#define RECORD_MAGIC 0xdaa320a7u
#define FILLER_MAGIC 0xcbd43194u /* of the frame that fills the rest of a segment */
enum { FRAME_HEAD = 8, TOPIC_MAX = 127, BORN_V6 = 0x10, STORE_V6 = 0x20, NOT_QUEUED = 0x4 };

typedef struct queue {
  char topic[TOPIC_MAX + 1];
  uint32_t id;
  uint32_t deletions;  /* part of the handle, which a deletion makes stale */
  uint64_t deleted_at; /* earlier records are not part of the queue */
  int64_t first;       /* offset of entries[0] */
  tenon_index_entry* entries;
  size_t count, room;
} queue;

typedef struct store {
  tenon_plugin plugin;
  const tenon_host* host;
  tenon_host_config config;
  tenon_host_clock clock;
  tenon_host_exec exec;
  tenon_host_storage events;
  uint64_t segment, flusher;
  uint32_t crc_table[256];
  int directory, mark;  /* the file "durable" tells damage from a torn tail */
  pthread_mutex_t disk; /* for syncs and deletions; taken first */
  pthread_mutex_t lock; /* for what follows; never held during I/O */
  pthread_cond_t appended;
  bool active;
  uint64_t min, end, durable;
  queue* queues;
  size_t queue_count;
} store;

/* --- Records, in RocketMQ's format */

typedef struct record {
  size_t bytes, store_ms_at;
  bool queued; /* not a half message or a rollback */
  uint32_t queue_id;
  tenon_str topic;
  tenon_bytes properties;
} record;

static uint64_t get(const uint8_t* at, size_t bytes) {
  uint64_t value = 0;
  while (bytes-- > 0) {
    value = value << 8 | *at++;
  }
  return value;
}

static uint8_t* put(uint8_t* at, size_t bytes, uint64_t value) {
  while (bytes-- > 0) {
    *at++ = (uint8_t)(value >> 8 * bytes);
  }
  return at;
}

static uint8_t* put_bytes(uint8_t* at, const void* from, size_t bytes) {
  return bytes == 0 ? at : (uint8_t*)memcpy(at, from, bytes) + bytes;
}

static uint32_t body_crc(const store* me, const uint8_t* at, size_t bytes) {
  uint32_t crc = UINT32_MAX;
  while (bytes-- > 0) {
    crc = me->crc_table[(crc ^ *at++) & 0xff] ^ crc >> 8;
  }
  return ~crc & INT32_MAX;
}

static size_t ip_bytes(uint64_t sys_flag, uint64_t v6) {
  return sys_flag & v6 ? 16 : 4;
}

/* Leaves the offset, the position and the store time 0, as they are in a batch. */
static size_t encode(const store* me, const tenon_record* r, uint8_t* out) {
  const uint32_t flags = (uint32_t)r->sys_flag | (r->born_host.family == 6 ? BORN_V6 : 0) |
                         (r->store_host.family == 6 ? STORE_V6 : 0);
  uint8_t* at = put(out + 4, 4, RECORD_MAGIC);
  at = put(at, 4, body_crc(me, r->body.ptr, r->body.len));
  at = put(at, 4, r->queue_id);
  at = put(at, 4, (uint32_t)r->flag);
  at = put(at + 16, 4, flags);
  at = put(at, 8, (uint64_t)r->born_ms);
  at = put(put_bytes(at, r->born_host.ip, ip_bytes(flags, BORN_V6)), 4, r->born_host.port);
  at = put(put_bytes(at + 8, r->store_host.ip, ip_bytes(flags, STORE_V6)), 4, r->store_host.port);
  at = put(at, 4, (uint32_t)r->reconsume_times);
  at = put(at, 8, (uint64_t)r->prepared_offset);
  at = put_bytes(put(at, 4, r->body.len), r->body.ptr, r->body.len);
  at = put_bytes(put(at, 1, r->topic.len), r->topic.ptr, r->topic.len);
  at = put_bytes(put(at, 2, r->properties.len), r->properties.ptr, r->properties.len);
  put(out, 4, (uint64_t)(at - out));
  return (size_t)(at - out);
}

/* Whether the bytes begin with a whole, sound record. */
static bool parse(const store* me, const uint8_t* at, size_t room, record* r) {
  if (room < 40 || get(at + 4, 4) != RECORD_MAGIC || (r->bytes = get(at, 4)) > room) {
    return false;
  }
  const uint64_t flags = get(at + 36, 4);
  r->queued = !(flags & NOT_QUEUED);
  r->queue_id = (uint32_t)get(at + 12, 4);
  r->store_ms_at = 52 + ip_bytes(flags, BORN_V6);
  const size_t body = r->store_ms_at + 28 + ip_bytes(flags, STORE_V6);
  const size_t topic = body <= r->bytes ? body + get(at + body - 4, 4) + 1 : SIZE_MAX;
  const size_t properties = topic <= r->bytes ? topic + at[topic - 1] + 2 : SIZE_MAX;
  if (properties > r->bytes || properties + get(at + properties - 2, 2) != r->bytes) {
    return false;
  }
  r->topic = (tenon_str){(const char*)at + topic, at[topic - 1]};
  r->properties = (tenon_bytes){at + properties, r->bytes - properties};
  return get(at + 8, 4) == body_crc(me, at + body, topic - 1 - body);
}

/* When a delayed message is due; for all others, Java's hash of the tag. */
static int64_t tags_code(const store* me, const record* r, int64_t store_ms) {
  int64_t due = 0;
  if (tenon_str_eq(r->topic, tenon_str_of("SCHEDULE_TOPIC_XXXX")) &&
      me->events.deliver_time(me->host->ctx, r->queue_id + 1, store_ms, &due) >= 0) {
    return due;
  }
  tenon_str tag = {0};
  tenon_prop_find(r->properties, tenon_str_of("TAGS"), &tag);
  uint32_t hash = 0;
  for (size_t i = 0; i < tag.len;) { /* from UTF-8 to UTF-16 */
    uint32_t c = (uint8_t)tag.ptr[i++];
    int more = (c >= 0xc0) + (c >= 0xe0) + (c >= 0xf0);
    for (c &= more ? 0x3fu >> more : 0xff; more > 0 && i < tag.len; --more) {
      c = c << 6 | ((uint8_t)tag.ptr[i++] & 0x3fu);
    }
    hash =
        c > 0xffff ? 31 * (31 * hash + 0xd7c0 + (c >> 10)) + 0xdc00 + (c & 0x3ff) : 31 * hash + c;
  }
  return (int32_t)hash;
}

/* --- Queues. Hold the lock. */

static void* grown(void* memory, size_t bytes) {
  if ((memory = realloc(memory, bytes)) == NULL) {
    abort(); /* the next start rebuilds the queues */
  }
  return memory;
}

static bool is_storable(tenon_str topic) {
  for (size_t i = 0; i < topic.len; ++i) {
    if ((uint8_t)topic.ptr[i] <= ' ') {
      return false;
    }
  }
  return topic.len > 0 && topic.len <= TOPIC_MAX;
}

/* For more than some hundred queues, use a hash table. */
static queue* find(store* me, tenon_str topic, uint32_t id, bool create) {
  for (size_t i = 0; i < me->queue_count; ++i) {
    if (me->queues[i].id == id && tenon_str_eq(tenon_str_of(me->queues[i].topic), topic)) {
      return &me->queues[i];
    }
  }
  if (!create || !is_storable(topic)) {
    return NULL;
  }
  me->queues = grown(me->queues, ++me->queue_count * sizeof(queue));
  queue* q = &me->queues[me->queue_count - 1];
  *q = (queue){.id = id};
  memcpy(q->topic, topic.ptr, topic.len);
  return q;
}

static tenon_queue handle_of(const store* me, const queue* q) {
  return (uint64_t)q->deletions << 32 | (uint64_t)(q - me->queues + 1);
}

static queue* queue_of(store* me, tenon_queue handle) {
  const size_t i = (handle & UINT32_MAX) - 1;
  return i < me->queue_count && handle_of(me, &me->queues[i]) == handle ? &me->queues[i] : NULL;
}

static void drop_entries_before(queue* q, uint64_t phys) {
  size_t n = 0;
  while (n < q->count && q->entries[n].phys < phys) {
    ++n;
  }
  if (n > 0) {
    q->first += (int64_t)n;
    q->count -= n;
    memmove(q->entries, q->entries + n, q->count * sizeof *q->entries);
  }
}

/* --- Files */

static const char* segment_name(const store* me, uint64_t phys, char name[24]) {
  snprintf(name, 24, "%" PRIu64, phys - phys % me->segment);
  return name;
}

static int open_segment(const store* me, uint64_t phys, int flags) {
  return openat(me->directory, segment_name(me, phys, (char[24]){0}), flags | O_CLOEXEC, 0600);
}

static bool remove_segment(const store* me, uint64_t phys) {
  return unlinkat(me->directory, segment_name(me, phys, (char[24]){0}), 0) == 0;
}

/* Within one segment. errno is ENODATA if the file ends too early. */
static bool transfer(const store* me, bool writes, uint64_t phys, uint8_t* at, size_t bytes) {
  const int fd = open_segment(me, phys, writes ? O_WRONLY | O_CREAT : O_RDONLY);
  for (size_t done = 0; fd >= 0 && done < bytes;) {
    const off_t where = (off_t)(phys % me->segment + done);
    const ssize_t n = writes ? pwrite(fd, at + done, bytes - done, where)
                             : pread(fd, at + done, bytes - done, where);
    if (n <= 0) {
      const int error = n == 0 ? ENODATA : errno;
      close(fd);
      errno = error;
      return false;
    }
    done += (size_t)n;
  }
  return fd >= 0 && close(fd) == 0;
}

/* Removes what lies behind the end, so that no later start takes it for records. */
static bool cut_tail(const store* me) {
  for (uint64_t phys = me->end + me->segment; remove_segment(me, phys); phys += me->segment) {
  }
  const int fd = open_segment(me, me->end, O_WRONLY | O_CREAT);
  const bool done = ftruncate(fd, (off_t)(me->end % me->segment)) == 0 && fsync(fd) == 0;
  close(fd);
  return done;
}

static tenon_status log_bounds(void* self, tenon_log_bounds* out) {
  store* me = self;
  pthread_mutex_lock(&me->lock);
  out->health = 0;
  out->min_phys = me->min;
  out->frame_end = out->end = out->dispatched = me->end;
  out->durable = me->durable;
  out->visible_limit = TENON_NO_LIMIT;
  pthread_mutex_unlock(&me->lock);
  return TENON_OK;
}

static tenon_log_bounds bounds(store* me) {
  tenon_log_bounds b = {.size = sizeof b};
  log_bounds(me, &b);
  return b;
}

static void report(store* me, uint32_t changed) {
  const tenon_log_bounds b = bounds(me);
  const tenon_progress p = {sizeof p, changed, b.end, b.durable, b.end, 0, 0, b.min_phys};
  me->events.progress(me->host->ctx, &p);
}

/* After a failed sync nobody knows what the disk has, so the broker must not go on. */
static tenon_status give_up(store* me, tenon_error* err) {
  char why[128];
  snprintf(why, sizeof why, "the storage cannot write to its disk: %s", strerror(errno));
  me->events.fault(me->host->ctx, TENON_IO, tenon_str_of(why));
  return tenon_fail(err, TENON_IO, why);
}

static tenon_status flush(store* me, tenon_error* err) {
  pthread_mutex_lock(&me->disk);
  const tenon_log_bounds b = bounds(me);
  bool done = true;
  for (uint64_t at = b.durable; done && at < b.end; at += me->segment - at % me->segment) {
    const int fd = open_segment(me, at, O_WRONLY);
    done = fd >= 0 && fdatasync(fd) == 0 && (at % me->segment > 0 || fsync(me->directory) == 0);
    close(fd);
  }
  if (done && (done = pwrite(me->mark, &b.end, sizeof b.end, 0) == sizeof b.end)) {
    pthread_mutex_lock(&me->lock);
    me->durable = b.end;
    pthread_mutex_unlock(&me->lock);
  }
  pthread_mutex_unlock(&me->disk);
  if (!done) {
    return give_up(me, err);
  }
  report(me, TENON_CHANGED_DURABLE);
  return TENON_OK;
}

/* One sync serves all records that came during the one before. */
static void keep_flushing(void* self, uint64_t unused) {
  (void)unused;
  store* me = self;
  for (bool active = true; active;) {
    pthread_mutex_lock(&me->lock);
    while ((active = me->active) && me->durable == me->end) {
      pthread_cond_wait(&me->appended, &me->lock);
    }
    pthread_mutex_unlock(&me->lock);
    active = flush(me, NULL) >= 0 && active;
  }
}

/* Replaces the file "state", all or nothing. Hold the mutex of the disk. */
static bool save_state(store* me) {
  char* text = NULL;
  size_t bytes = 0;
  FILE* out = open_memstream(&text, &bytes);
  if (out == NULL) {
    return false;
  }
  pthread_mutex_lock(&me->lock);
  fprintf(out, "%" PRIu64 " %" PRIu64 "\n", me->segment, me->min);
  for (size_t i = 0; i < me->queue_count; ++i) {
    const queue* q = &me->queues[i];
    fprintf(out, "%s %u %" PRId64 " %" PRIu64 "\n", q->topic, q->id, q->first, q->deleted_at);
  }
  pthread_mutex_unlock(&me->lock);
  const int fd = openat(me->directory, "draft", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  const bool done =
      fclose(out) == 0 && write(fd, text, bytes) == (ssize_t)bytes && fsync(fd) == 0 &&
      renameat(me->directory, "draft", me->directory, "state") == 0 && fsync(me->directory) == 0;
  close(fd);
  free(text);
  return done;
}

static bool load_state(store* me) {
  const int fd = openat(me->directory, "state", O_RDONLY | O_CLOEXEC);
  FILE* in = fd < 0 ? NULL : fdopen(fd, "r");
  if (in == NULL) {
    return errno == ENOENT && syncfs(me->directory) == 0 && save_state(me); /* a new store */
  }
  uint64_t segment = 0;
  int n = fscanf(in, "%" SCNu64 " %" SCNu64, &segment, &me->min);
  for (queue q = {0}; n >= 2;) {
    n = fscanf(in, "%127s %u %" SCNd64 " %" SCNu64, q.topic, &q.id, &q.first, &q.deleted_at);
    queue* kept = n == 4 ? find(me, tenon_str_of(q.topic), q.id, true) : NULL;
    if (kept == NULL) {
      break;
    }
    *kept = q;
  }
  fclose(in);
  return n == EOF && segment == me->segment;
}

/* Reads the frame at a position into memory that the caller frees. CORRUPT: none begins there. */
static tenon_status read_frame(const store* me, uint64_t phys, uint8_t** frame, record* r) {
  uint8_t head[FRAME_HEAD];
  const uint64_t room = me->segment - phys % me->segment;
  *frame = NULL;
  if (transfer(me, false, phys, head, sizeof head)) {
    const size_t bytes = get(head, 4);
    if (bytes < sizeof head || bytes > room) {
      return TENON_CORRUPT;
    }
    if ((*frame = malloc(bytes)) != NULL && transfer(me, false, phys, *frame, bytes)) {
      *r = (record){.bytes = bytes};
      const bool sound = get(head + 4, 4) == FILLER_MAGIC
                             ? bytes == room
                             : parse(me, *frame, bytes, r) && get(*frame + 28, 8) == phys;
      return sound ? TENON_OK : TENON_CORRUPT;
    }
  }
  return errno == ENOENT || errno == ENODATA ? TENON_CORRUPT : TENON_IO;
}

/* --- Writing */

/* Moves the end over a frame that the file has, and enters it into its queue. */
static void dispatch(store* me, const uint8_t* frame, const record* r, bool announce) {
  tenon_arrival a = {.topic = r->topic, .queue_id = r->queue_id, .properties = r->properties};
  if (r->queued) {
    a.store_ms = (int64_t)get(frame + r->store_ms_at, 8);
    a.tags_code = tags_code(me, r, a.store_ms);
  }
  pthread_mutex_lock(&me->lock);
  a.phys = me->end;
  queue* q = r->queued ? find(me, r->topic, r->queue_id, true) : NULL;
  if (q != NULL && a.phys >= q->deleted_at) {
    if (q->count == q->room) {
      q->room = 2 * q->room + 16;
      q->entries = grown(q->entries, q->room * sizeof *q->entries);
    }
    a.queue = handle_of(me, q);
    a.queue_offset = q->first + (int64_t)q->count;
    q->entries[q->count++] =
        (tenon_index_entry){.phys = a.phys, .bytes = (uint32_t)r->bytes, .tags_code = a.tags_code};
  }
  me->end += r->bytes;
  pthread_cond_signal(&me->appended);
  pthread_mutex_unlock(&me->lock);
  if (announce && a.queue != 0) {
    me->events.arrivals(me->host->ctx, &a, sizeof a, 1);
  }
}

static tenon_status write_at_end(store* me, uint8_t* frames, size_t bytes, tenon_error* err) {
  if (transfer(me, true, me->end, frames, bytes)) {
    return TENON_OK;
  }
  const int error = errno;
  return cut_tail(me) ? tenon_fail(err, error == ENOSPC ? TENON_FULL : TENON_IO, strerror(error))
                      : give_up(me, err);
}

static tenon_status fill_segment(store* me, tenon_error* err) {
  const record filler = {.bytes = me->segment - me->end % me->segment};
  uint8_t* frame = calloc(1, filler.bytes);
  if (frame == NULL) {
    return tenon_fail(err, TENON_NOMEM, "out of memory");
  }
  put(put(frame, 4, filler.bytes), 4, FILLER_MAGIC);
  const tenon_status status = write_at_end(me, frame, filler.bytes, err);
  if (status >= 0) {
    dispatch(me, frame, &filler, false);
  }
  free(frame);
  return status;
}

/* Stores one record, or those of a batch, which are encoded already. */
static tenon_status append_frames(store* me,
                                  const tenon_record* in,
                                  uint8_t* frames,
                                  tenon_append_result* out,
                                  tenon_error* err) {
  const size_t bytes = out->bytes;
  pthread_mutex_lock(&me->lock);
  const queue* q = in->queue ? queue_of(me, in->queue) : find(me, in->topic, in->queue_id, true);
  out->queue_offset = q ? q->first + (int64_t)q->count : 0;
  pthread_mutex_unlock(&me->lock);
  tenon_status status = q ? TENON_OK : TENON_STALE;
  if (q && me->end % me->segment + bytes + FRAME_HEAD > me->segment) {
    status = fill_segment(me, err);
  }
  out->phys = me->end;
  out->store_ms = in->store_ms ? in->store_ms : me->clock.wall_ms(me->host->ctx);
  record r;
  for (size_t at = 0, i = 0; status >= 0 && at < bytes; at += r.bytes, ++i) {
    if (!parse(me, frames + at, bytes - at, &r) || i >= in->count) {
      return tenon_fail(err, TENON_INVALID, "the batch does not consist of whole records");
    }
    put(frames + at + 20, 8, (uint64_t)out->queue_offset + i);
    put(frames + at + 28, 8, out->phys + at);
    put(frames + at + r.store_ms_at, 8, (uint64_t)out->store_ms);
    if (in->inner_phys != NULL) {
      in->inner_phys[i] = out->phys + at;
    }
  }
  status = status < 0 ? status : write_at_end(me, frames, bytes, err);
  for (size_t at = 0; status >= 0 && parse(me, frames + at, bytes - at, &r); at += r.bytes) {
    dispatch(me, frames + at, &r, true);
  }
  return status;
}

static tenon_status append_one(store* me,
                               const tenon_record* r,
                               tenon_append_result* out,
                               tenon_error* err) {
  const size_t most = 128 + r->body.len + r->topic.len + r->properties.len;
  if (!is_storable(r->topic) || r->properties.len > INT16_MAX || most > me->segment) {
    return tenon_fail(err, TENON_INVALID, "the topic, the properties or the body are too long");
  }
  uint8_t* frames = calloc(1, most);
  if (frames == NULL) {
    return tenon_fail(err, TENON_NOMEM, "out of memory");
  }
  out->bytes = (uint32_t)(r->flags & TENON_RECORD_BATCH
                              ? (size_t)(put_bytes(frames, r->body.ptr, r->body.len) - frames)
                              : encode(me, r, frames));
  const tenon_status status = append_frames(me, r, frames, out, err);
  free(frames);
  return status;
}

static tenon_status append(void* self,
                           const tenon_record* records,
                           size_t stride,
                           size_t n,
                           tenon_append_result* out,
                           size_t out_stride,
                           tenon_error* err) {
  tenon_status last = TENON_OK;
  for (size_t i = 0; i < n; ++i) {
    tenon_append_result* result = TENON_AT_MUT(tenon_append_result, out, out_stride, i);
    if (last != TENON_FULL && last != TENON_IO) {
      last = append_one(self, TENON_AT(tenon_record, records, stride, i), result, err);
    }
    result->status = last;
  }
  report(self, TENON_CHANGED_END | TENON_CHANGED_DISPATCHED);
  return TENON_OK;
}

static tenon_status request_flush(void* self, uint64_t upto) {
  (void)self, (void)upto; /* each append has woken the flusher */
  return TENON_OK;
}

static tenon_status flush_now(void* self, uint64_t upto, uint32_t timeout_ms, tenon_error* err) {
  (void)upto, (void)timeout_ms;
  return flush(self, err);
}

/* --- Reading */

static void release(void* memory, uint64_t unused) {
  (void)unused;
  free(memory);
}

static tenon_status open_queue(
    void* self, tenon_str topic, uint32_t id, uint32_t flags, tenon_queue* out, tenon_error* err) {
  store* me = self;
  pthread_mutex_lock(&me->lock);
  const queue* q = find(me, topic, id, flags & TENON_OPEN_CREATE);
  *out = q ? handle_of(me, q) : 0;
  pthread_mutex_unlock(&me->lock);
  return q ? TENON_OK : tenon_fail(err, TENON_NOT_FOUND, "there is no such queue");
}

static tenon_status queue_bounds(void* self, tenon_queue handle, tenon_queue_bounds* out) {
  store* me = self;
  pthread_mutex_lock(&me->lock);
  const queue* q = queue_of(me, handle);
  if (q != NULL) {
    out->min_offset = q->first;
    out->max_offset = q->first + (int64_t)q->count;
    out->min_phys = q->count > 0 ? q->entries[0].phys : 0;
  }
  pthread_mutex_unlock(&me->lock);
  return q ? TENON_OK : TENON_STALE;
}

static tenon_status index_read(void* self,
                               tenon_queue handle,
                               int64_t from,
                               tenon_index_entry* out,
                               size_t stride,
                               size_t cap,
                               size_t* n,
                               int64_t* next,
                               tenon_hold* hold) {
  (void)hold;
  store* me = self;
  pthread_mutex_lock(&me->lock);
  const queue* q = queue_of(me, handle);
  const int64_t end = q ? q->first + (int64_t)q->count : 0;
  const tenon_status status = !q                ? TENON_STALE
                              : end == 0        ? TENON_EMPTY
                              : from < q->first ? TENON_RANGE_LOW
                              : from == end     ? TENON_RANGE_END
                              : from > end      ? TENON_RANGE_HIGH
                                                : TENON_OK;
  for (*n = 0, *next = from; status == TENON_OK && *n < cap && *next < end; ++*n, ++*next) {
    *TENON_AT_MUT(tenon_index_entry, out, stride, *n) = q->entries[*next - q->first];
  }
  pthread_mutex_unlock(&me->lock);
  return status;
}

/* Any read may wait for the disk, so I/O threads get only COLD, and a worker asks again. */
static tenon_status fetch(void* self,
                          const tenon_extent* extents,
                          size_t n,
                          uint32_t flags,
                          tenon_view* out,
                          size_t stride,
                          uint64_t* next_file,
                          tenon_hold* hold,
                          tenon_error* err) {
  store* me = self;
  const bool cold = flags & TENON_FETCH_NO_FAULT;
  size_t bytes = 1;
  for (size_t i = 0; i < n && !cold; ++i) {
    bytes += extents[i].bytes;
  }
  uint8_t* at = malloc(bytes);
  if (at == NULL) {
    return tenon_fail(err, TENON_NOMEM, "out of memory");
  }
  *hold = (tenon_hold){at, release, 0};
  for (size_t i = 0; i < n; ++i) {
    const tenon_extent e = extents[i];
    tenon_view view = {.len = e.bytes, .phys = e.phys, .fd = -1};
    record r;
    if (cold) {
      view.flags = TENON_COLD;
    } else if (transfer(me, false, e.phys, at, e.bytes) && parse(me, at, e.bytes, &r)) {
      view.ptr = at;
      at += e.bytes;
    } else if (e.phys >= (*next_file = bounds(me).min_phys)) {
      view.flags = TENON_DAMAGED; /* or the broker would skip it as expired */
    }
    *TENON_AT_MUT(tenon_view, out, stride, i) = view;
  }
  return TENON_OK;
}

static tenon_status message_at(
    void* self, uint64_t phys, tenon_view* out, tenon_hold* hold, tenon_error* err) {
  const tenon_log_bounds b = bounds(self);
  if (phys < b.min_phys || phys >= b.end) {
    return tenon_fail(err, TENON_NOT_FOUND, "the position is outside the log");
  }
  uint8_t* frame = NULL;
  record r;
  const tenon_status status = read_frame(self, phys, &frame, &r);
  if (status < 0 || r.topic.len == 0) {
    free(frame);
    return tenon_fail(err, status < 0 ? status : TENON_NOT_FOUND, "no record can be read there");
  }
  *out = (tenon_view){.ptr = frame, .len = (uint32_t)r.bytes, .phys = phys, .fd = -1};
  *hold = (tenon_hold){frame, release, 0};
  return TENON_OK;
}

static tenon_status read_log(void* self,
                             uint64_t phys,
                             uint32_t max_bytes,
                             uint32_t flags,
                             tenon_view* out,
                             tenon_hold* hold,
                             tenon_error* err) {
  (void)flags;
  store* me = self;
  const tenon_log_bounds b = bounds(me);
  if (phys < b.min_phys || phys >= b.end) {
    const tenon_status beyond = phys == b.end ? TENON_RANGE_END : TENON_RANGE_HIGH;
    return tenon_fail(err, phys < b.min_phys ? TENON_RANGE_LOW : beyond, "outside the log");
  }
  uint64_t bytes = me->segment - phys % me->segment;
  bytes = b.end - phys < bytes ? b.end - phys : bytes;
  bytes = max_bytes < bytes ? max_bytes : bytes;
  uint8_t* copy = malloc(bytes + 1);
  if (copy == NULL || !transfer(me, false, phys, copy, bytes)) {
    free(copy);
    return tenon_fail(err, TENON_IO, strerror(errno));
  }
  *out = (tenon_view){.ptr = copy, .len = (uint32_t)bytes, .phys = phys, .fd = -1};
  *hold = (tenon_hold){copy, release, 0};
  return TENON_OK;
}

/* --- Deleting */

static bool has_expired(const store* me, uint64_t phys, const tenon_retention* p) {
  struct stat file;
  struct statvfs disk;
  const int fd = open_segment(me, phys, O_RDONLY);
  const bool known = fstat(fd, &file) == 0 && fstatvfs(fd, &disk) == 0;
  close(fd);
  if (!known) {
    return false;
  }
  const uint64_t used = disk.f_blocks - disk.f_bfree, all = used + disk.f_bavail;
  const bool looks = p->flags != 0 || used * 100 > all * p->disk_clean_pct;
  return (looks && file.st_mtime * 1000 + 1000 <= p->now_ms - p->keep_ms) ||
         (p->disk_force_pct > 0 && used * 100 > all * p->disk_force_pct);
}

/* A queue that loses all its messages must go on at its offset, so the state is saved first. */
static tenon_status retention(void* self,
                              const tenon_retention* policy,
                              tenon_retention_result* out,
                              tenon_error* err) {
  store* me = self;
  pthread_mutex_lock(&me->disk);
  const tenon_log_bounds b = bounds(me);
  uint64_t min = b.min_phys;
  for (out->files = 0; out->files < policy->max_files && min + me->segment <= b.durable &&
                       has_expired(me, min, policy);
       ++out->files) {
    min += me->segment;
  }
  pthread_mutex_lock(&me->lock);
  for (size_t i = 0; i < me->queue_count; ++i) {
    drop_entries_before(&me->queues[i], min);
  }
  out->min_phys = me->min = min;
  pthread_mutex_unlock(&me->lock);
  out->bytes = min - b.min_phys;
  const bool saved = out->files == 0 || save_state(me);
  for (uint64_t phys = b.min_phys; saved && phys < min; phys += me->segment) {
    remove_segment(me, phys);
  }
  pthread_mutex_unlock(&me->disk);
  report(me, TENON_CHANGED_MIN_PHYS);
  return saved ? TENON_OK : give_up(me, err);
}

static tenon_status deleted_at(void* self, tenon_str topic, uint64_t* phys) {
  store* me = self;
  pthread_mutex_lock(&me->lock);
  const queue* q = find(me, topic, 0, false);
  *phys = q ? q->deleted_at : 0;
  pthread_mutex_unlock(&me->lock);
  return TENON_OK;
}

static tenon_status drop_topic(void* self, tenon_str topic, uint64_t phys, tenon_error* err) {
  store* me = self;
  uint64_t before = 0;
  if (phys > bounds(me).end) {
    return tenon_fail(err, TENON_CONFLICT, "the position is beyond the log");
  }
  if (deleted_at(me, topic, &before) >= 0 && before >= phys) {
    return TENON_UNCHANGED;
  }
  if (flush(me, err) < 0) { /* a power cut must not leave the log shorter than that position */
    return TENON_IO;
  }
  pthread_mutex_lock(&me->disk);
  pthread_mutex_lock(&me->lock);
  find(me, topic, 0, true);
  for (size_t i = 0; i < me->queue_count; ++i) {
    queue* q = &me->queues[i];
    if (tenon_str_eq(tenon_str_of(q->topic), topic)) {
      drop_entries_before(q, q->deleted_at = phys);
      q->first = q->count > 0 ? q->first : 0;
      q->deletions += q->count == 0;
    }
  }
  pthread_mutex_unlock(&me->lock);
  const bool saved = save_state(me);
  pthread_mutex_unlock(&me->disk);
  return saved ? TENON_OK : give_up(me, err);
}

/* --- Start and stop */

static void forget(store* me) {
  while (me->queue_count > 0) {
    free(me->queues[--me->queue_count].entries);
  }
  close(me->directory);
  close(me->mark);
  me->directory = me->mark = -1;
}

/* Not even the store's root need exist. */
static bool open_directory(store* me) {
  const tenon_str root = me->config.dir(me->host->ctx, TENON_DIR_STORE_ROOT);
  char path[4096];
  snprintf(path, sizeof path, "%.*s/log/", (int)root.len, root.ptr);
  for (char* slash = path; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
    *slash = 0;
    if (mkdir(path, 0700) != 0 && errno != EEXIST) {
      return false;
    }
  }
  return (me->directory = open(path, O_RDONLY | O_CLOEXEC)) >= 0 &&
         (me->mark = openat(me->directory, "durable", O_RDWR | O_CREAT | O_CLOEXEC, 0600)) >= 0;
}

static tenon_status recover(void* self,
                            const tenon_recover_opts* options,
                            tenon_recover_result* out,
                            tenon_error* err) {
  (void)options; /* they are for replication */
  store* me = self;
  forget(me);
  if (!open_directory(me) || pread(me->mark, &me->durable, sizeof me->durable, 0) < 0) {
    return tenon_fail(err, TENON_IO, strerror(errno));
  }
  if (!load_state(me)) {
    return tenon_fail(
        err, TENON_INCOMPATIBLE, "log/state is unreadable or of another segment size");
  }
  tenon_status status = TENON_OK;
  for (me->end = me->min; status >= 0;) {
    uint8_t* frame = NULL;
    record r;
    if ((status = read_frame(me, me->end, &frame, &r)) >= 0) {
      dispatch(me, frame, &r, false);
    }
    free(frame);
  }
  if (status == TENON_IO || me->end < me->durable) {
    return tenon_fail(err, status, "the log is damaged or unreadable; nothing was changed");
  }
  for (uint64_t phys = me->min; phys > 0 && remove_segment(me, phys - 1); phys -= me->segment) {
  }
  me->durable = me->durable < me->min ? me->min : me->durable;
  out->min_phys = me->min;
  out->end = me->end;
  out->was_abnormal = 1; /* it cannot tell, so the broker takes the same care after each start */
  return cut_tail(me) ? flush(me, err) : tenon_fail(err, TENON_IO, strerror(errno));
}

static tenon_status describe(void* self, tenon_storage_info* out) {
  out->flags = TENON_INFO_SYNC_FLUSH;
  out->segment_bytes = ((const store*)self)->segment;
  return TENON_OK;
}

static void stats(void* self, const tenon_sink* out) {
  const tenon_log_bounds b = bounds(self);
  char min[24], end[24];
  snprintf(min, sizeof min, "%" PRIu64, b.min_phys);
  snprintf(end, sizeof end, "%" PRIu64, b.end);
  const tenon_kv pairs[] = {{tenon_str_of("commitLogMinOffset"), tenon_str_of(min)},
                            {tenon_str_of("commitLogMaxOffset"), tenon_str_of(end)}};
  out->put(out->ctx, pairs, 2);
}

static tenon_status init(void* self, tenon_error* err) {
  store* me = self;
  const tenon_host* h = me->host;
  tenon_adopt(&me->events, sizeof me->events, h->get_interface(h->ctx, TENON_HOST_STORAGE_IID));
  tenon_adopt(&me->config, sizeof me->config, h->get_interface(h->ctx, TENON_HOST_CONFIG_IID));
  tenon_adopt(&me->clock, sizeof me->clock, h->get_interface(h->ctx, TENON_HOST_CLOCK_IID));
  tenon_adopt(&me->exec, sizeof me->exec, h->get_interface(h->ctx, TENON_HOST_EXEC_IID));
  for (uint32_t i = 0; i < 256 * 8; ++i) {
    const uint32_t crc = i % 8 == 0 ? i / 8 : me->crc_table[i / 8];
    me->crc_table[i / 8] = crc >> 1 ^ (crc & 1 ? 0xedb88320 : 0);
  }
  me->segment = 8 << 20;
  const tenon_status status = tenon_read_option(h, "segment", TENON_TYPE_BYTES, &me->segment, err);
  return status >= 0 && (me->segment < 4096 || me->segment > 1 << 30)
             ? tenon_fail(err, TENON_INVALID, "segment must be from 4KiB to 1GiB")
             : status;
}

static tenon_status activate(void* self, tenon_error* err) {
  store* me = self;
  me->active = true;
  const tenon_status status =
      me->exec.thread(me->host->ctx, tenon_str_of("flusher"), keep_flushing, me, 0, &me->flusher);
  return status < 0 ? tenon_fail(err, status, "cannot start a thread") : status;
}

static void deactivate(void* self) {
  store* me = self;
  pthread_mutex_lock(&me->lock);
  me->active = false;
  pthread_cond_signal(&me->appended);
  pthread_mutex_unlock(&me->lock);
  me->exec.join(me->host->ctx, me->flusher);
}

static void destroy(void* self) {
  store* me = self;
  forget(me);
  free(me->queues);
  free(me);
}

static const void* get_interface(void* self, const char* iid) {
  static const tenon_storage storage = {.size = sizeof storage,
                                        .caps = TENON_STORAGE_COLD,
                                        .recover = recover,
                                        .append = append,
                                        .open_queue = open_queue,
                                        .queue_bounds = queue_bounds,
                                        .index_read = index_read,
                                        .fetch = fetch,
                                        .message_at = message_at,
                                        .read_log = read_log,
                                        .log_bounds = log_bounds,
                                        .request_flush = request_flush,
                                        .flush_now = flush_now,
                                        .retention = retention,
                                        .stats = stats,
                                        .describe = describe,
                                        .drop_topic = drop_topic,
                                        .deleted_at = deleted_at};
  (void)self;
  return strcmp(iid, TENON_STORAGE_IID) == 0 ? &storage : NULL;
}

static tenon_status make(const tenon_host* host, const tenon_plugin** out, tenon_error* err) {
  store* me = malloc(sizeof *me);
  if (me == NULL) {
    return tenon_fail(err, TENON_NOMEM, "out of memory");
  }
  *me = (store){.plugin = {.size = sizeof me->plugin,
                           .self = me,
                           .init = init,
                           .activate = activate,
                           .deactivate = deactivate,
                           .destroy = destroy,
                           .get_interface = get_interface},
                .host = host,
                .directory = -1,
                .mark = -1,
                .disk = PTHREAD_MUTEX_INITIALIZER,
                .lock = PTHREAD_MUTEX_INITIALIZER,
                .appended = PTHREAD_COND_INITIALIZER};
  *out = &me->plugin;
  return TENON_OK;
}

static const tenon_config_key keys[] = {
    TENON_OPTION_KEY(BYTES, segment, 8388608, "size of a file of the log; bounds a record")};
static const char* const interfaces[] = {TENON_STORAGE_IID, NULL};
static const tenon_descriptor descriptor = {
    .size = sizeof descriptor,
    .flags = TENON_PLUGIN_OWNS_STATE | TENON_PLUGIN_STARTS_THREADS,
    .id = "org.example.template",
    .version = "1.0.0",
    .doc = "keeps the log in files and the queues in memory",
    .interfaces = interfaces,
    .keys = keys,
    .key_count = sizeof keys / sizeof keys[0]};

TENON_DESCRIBED_PLUGIN(descriptor, make)
