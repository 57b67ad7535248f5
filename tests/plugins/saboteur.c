/* A broken plug-in for the conformance kit to find: the file TENON_TEST_VICTIM with the one fault that
 * TENON_TEST_FAULT names. */
#include "tenon/abi/plugin.h"

#include <dlfcn.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const tenon_factory* real_factory;
static tenon_factory factory;
static const tenon_host* host;
static tenon_plugin real_plugin, plugin;
static union {
  uint32_t size;
  tenon_feature feature;
  tenon_filter filter;
  tenon_selector selector;
  tenon_allocator allocator;
  tenon_txn_check txn;
  tenon_interceptor interceptor;
  tenon_service service;
  tenon_storage storage;
  tenon_storage_wrapper wrapper;
  tenon_replication replication;
} real, table;

static int is(const char* fault) {
  return strcmp(getenv("TENON_TEST_FAULT"), fault) == 0;
}

static void* idle(void* unused) {
  while (pause() < 0) {
  }
  return unused;
}

static void tick(void* self, uint64_t arg) {
  (void)self, (void)arg;
}

static tenon_status init(void* self, tenon_error* err) {
  if (is("init-crashes")) {
    raise(SIGSEGV);
  }
  return real_plugin.init(self, err);
}

static tenon_status activate(void* self, tenon_error* err) {
  pthread_t thread;
  uint64_t timer;
  const tenon_host_exec* exec = host->get_interface(host->ctx, TENON_HOST_EXEC_IID);
  if (is("activate-hangs")) {
    idle(NULL);
  } else if (is("activate-exits")) {
    _exit(0);
  } else if (is("thread-stays")) {
    pthread_create(&thread, NULL, idle, NULL);
  } else if (is("timer-stays")) {
    exec->timer(host->ctx, TENON_ON_WORKER, 1000, 1000, tick, NULL, 0, &timer);
  }
  return real_plugin.activate(self, err);
}

static tenon_status compile(void* self,
                            tenon_str type,
                            tenon_str text,
                            uint32_t flags,
                            tenon_filter_expr** out,
                            tenon_error* err) {
  if (is("compile-overreads")) {
    text.len = strlen(text.ptr);
  }
  return real.filter.compile(self, type, text, flags, out, is("compile-is-silent") ? NULL : err);
}

static void match_all_but_last(void* self,
                               const tenon_filter_expr* e,
                               const tenon_bytes* properties,
                               size_t n,
                               uint8_t* verdict) {
  real.filter.match_properties(self, e, properties, n - 1, verdict);
}

static int32_t select_wrongly(void* self, const tenon_queue_set* set, const tenon_select* how) {
  tenon_select without_key = *how;
  without_key.sharding_key.len = 0;
  return is("select-beyond") ? (int32_t)set->count : real.selector.select(self, set, &without_key);
}

static tenon_status allocate_less(
    void* self, const tenon_allocate* in, uint32_t* out, size_t cap, size_t* n, tenon_error* err) {
  const tenon_status status = real.allocator.allocate(self, in, out, cap, n, err);
  *n -= *n > 2;
  return status;
}

static int64_t interval_for_time(void* self, int64_t now_ms) {
  return real.txn.next_round(self, now_ms) - now_ms;
}

static tenon_status decide_packed(void* self,
                                  const tenon_txn_round* round,
                                  const tenon_half* h,
                                  size_t stride,
                                  size_t n,
                                  tenon_half_verdict* out,
                                  size_t out_stride,
                                  tenon_error* err) {
  (void)out_stride;
  return real.txn.decide(self, round, h, stride, n, out, sizeof *out, err);
}

static tenon_status refuse_with_success(void* self,
                                        const tenon_request* request,
                                        int32_t* code,
                                        tenon_error* err) {
  *code = 0;
  return real.interceptor.before(self, request, code, err);
}

static void endpoint_without_url(void* self, const tenon_sink* out) {
  const tenon_kv pair = {tenon_str_of("console"), tenon_str_of("8080")};
  (void)self;
  out->put(out->ctx, &pair, 1);
}

static tenon_status append_shorter(void* self,
                                   const tenon_record* records,
                                   size_t stride,
                                   size_t n,
                                   tenon_append_result* out,
                                   size_t out_stride,
                                   tenon_error* err) {
  for (size_t i = 0; i < n; ++i) {
    tenon_record record = *TENON_AT(tenon_record, records, stride, i);
    record.body.len -= record.body.len > 1000;
    real.storage.append(self,
                        &record,
                        sizeof record,
                        1,
                        TENON_AT_MUT(tenon_append_result, out, out_stride, i),
                        out_stride,
                        err);
  }
  return TENON_OK;
}

static tenon_status recover_empty(void* self,
                                  const tenon_recover_opts* how,
                                  tenon_recover_result* result,
                                  tenon_error* err) {
  const tenon_status status = real.storage.recover(self, how, result, err);
  result->end = result->min_phys;
  return status;
}

static tenon_status never_passed_on(void* self, tenon_queue queue, tenon_queue_bounds* out) {
  (void)self, (void)queue, (void)out;
  return TENON_OK;
}

static tenon_status always_ready(void* self, uint64_t end) {
  (void)self, (void)end;
  return TENON_OK;
}

static const tenon_host_feature* broker;

static void append_nothing(void) {
  const tenon_record record = {0};
  tenon_append_result result;
  broker->append(broker->ctx, 0, 0, &record, sizeof record, 1, &result, sizeof result);
}

static void ignore_trigger(void* ctx, tenon_str property) {
  (void)ctx, (void)property;
}

static tenon_status attach(void* self, const tenon_host_feature* given, tenon_error* err) {
  static tenon_host_feature changed;
  changed = *given;
  if (is("trigger-missing")) {
    changed.declare_trigger = ignore_trigger;
  }
  broker = given;
  return real.feature.attach(self, &changed, err);
}

static tenon_status on_send(void* self,
                            const tenon_record* record,
                            tenon_verdict* verdict,
                            tenon_error* err) {
  if (is("send-appends")) {
    append_nothing();
  } else if (is("send-overreads") &&
             strlen((const char*)record->properties.ptr) > record->properties.len) {
    return TENON_OK;
  }
  const tenon_status status = real.feature.on_send(self, record, verdict, err);
  if (is("diversion-to-nowhere")) {
    verdict->topic = tenon_str_of("Nowhere");
  } else if (is("rejection-succeeds")) {
    verdict->response_code = 0;
  }
  return status;
}

static tenon_status append_when_settled(void* self,
                                        uint32_t event,
                                        const tenon_checkpoint* checkpoint,
                                        tenon_error* err) {
  (void)self, (void)checkpoint, (void)err;
  if (event == TENON_PROGRESS_SETTLED) {
    append_nothing();
  }
  return TENON_OK;
}

static const void* get_interface(void* self, const char* iid) {
  const void* theirs = real_plugin.get_interface(self, iid);
  if (!theirs || is("interface-missing")) {
    return NULL;
  }
  if (strcmp(iid, TENON_FINDINGS_IID) == 0) { /* there is room for one table */
    return theirs;
  }
  tenon_adopt(&real, sizeof real, theirs);
  table = real;
  if (strcmp(iid, TENON_FEATURE_IID) == 0) {
    table.feature.attach = attach;
    table.feature.on_send = on_send;
    table.feature.progress =
        is("append-after-resign") ? append_when_settled : real.feature.progress;
  } else if (is("null-function")) {
    table.filter.match_index = NULL;
  } else if (is("compile-overreads") || is("compile-is-silent")) {
    table.filter.compile = compile;
  } else if (is("verdict-missing")) {
    table.filter.match_properties = match_all_but_last;
  } else if (is("select-beyond") || is("select-ignores-key")) {
    table.selector.select = select_wrongly;
  } else if (is("queue-unowned")) {
    table.allocator.allocate = allocate_less;
  } else if (is("round-in-the-past")) {
    table.txn.next_round = interval_for_time;
  } else if (is("stride-ignored")) {
    table.txn.decide = decide_packed;
  } else if (is("refusal-succeeds")) {
    table.interceptor.before = refuse_with_success;
  } else if (is("endpoint-malformed")) {
    table.service.endpoints = endpoint_without_url;
  } else if (is("body-cut")) {
    table.storage.append = append_shorter;
  } else if (is("log-forgotten")) {
    table.storage.recover = recover_empty;
  } else if (is("call-swallowed")) {
    static const tenon_storage functions = {.size = sizeof functions,
                                            .queue_bounds = never_passed_on};
    table.wrapper.functions = &functions;
  } else if (is("replica-is-ready")) {
    table.replication.ready = always_ready;
  }
  return &table;
}

static tenon_status create(const char* id,
                           const tenon_host* given,
                           const tenon_plugin** out,
                           tenon_error* err) {
  const tenon_status status = real_factory->create(id, given, out, err);
  if (status >= 0) {
    host = given;
    plugin = real_plugin = **out;
    plugin.init = init;
    plugin.activate = activate;
    plugin.get_interface = get_interface;
    *out = &plugin;
  }
  return status;
}

static const void* get_factory(const char* id) {
  const tenon_entry* entry =
      dlsym(dlopen(getenv("TENON_TEST_VICTIM"), RTLD_NOW), "tenon_plugin_entry");
  real_factory = entry->get_factory(id);
  factory = *real_factory;
  factory.create = create;
  return &factory;
}

const tenon_entry TENON_PLUGIN_ENTRY_SYMBOL = {TENON_ENTRY_MAGIC,
                                               sizeof(tenon_entry),
                                               TENON_ABI_MAJOR,
                                               TENON_ABI_MINOR,
                                               NULL,
                                               NULL,
                                               get_factory,
                                               NULL};
