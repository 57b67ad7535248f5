/* Events, statistics and trace context. */
#include "scenario_help.h"

typedef struct watched {
  atomic_size_t given_up;
  char event[256];
  uint64_t messages, bytes, timed;
  int queues_with_lag, servers_up;
} watched;

static void on_event(void* arg, const tenon_client_event* event) {
  watched* w = arg;
  if (event->kind == TENON_CLIENT_EVENT_MESSAGE_GIVEN_UP) {
    snprintf(w->event, sizeof w->event, "%s %s %s", event->group, event->topic, event->message_id);
    atomic_fetch_add(&w->given_up, 1);
  }
}

static void on_producer(void* arg, const tenon_producer_statistics* p) {
  watched* w = arg;
  w->messages = p->messages;
  w->bytes = p->bytes;
  w->timed = p->latency_at_most[p->latency_count - 1];
}

static void on_queue(void* arg, const tenon_queue_statistics* q) {
  ((watched*)arg)->queues_with_lag += q->lag >= 0 && strcmp(q->queue.topic, "T") == 0;
}

static void on_server(void* arg, const tenon_server_statistics* s) {
  ((watched*)arg)->servers_up += s->reachable;
}

static int32_t give_up(void* arg,
                       const tenon_delivery* const* messages,
                       size_t count,
                       tenon_ack_details* details) {
  (void)arg, (void)messages, (void)count, (void)details;
  return TENON_ACK_DEAD_LETTER;
}

int scenario_monitor(const char* name_servers, const char* topic) {
  static watched w;
  tenon_client* client = connect_to(name_servers);
  EXPECT(tenon_client_on_event(client, on_event, &w) == TENON_CLIENT_OK);
  EXPECT(tenon_client_statistics(client, NULL) == TENON_CLIENT_OK);
  tenon_producer* producer = producer_of(client);
  const tenon_message message = text(topic, "hello");
  EXPECT(tenon_producer_send(producer, &message, NULL) == TENON_CLIENT_OK);

  const tenon_subscription all = {.topic = topic};
  const tenon_consumer_options options = {.size = sizeof options,
                                          .group = "c",
                                          .subscriptions = &all,
                                          .subscription_count = 1,
                                          .start = TENON_START_END,
                                          .threads = 1};
  tenon_consumer* consumer = NULL;
  EXPECT(tenon_consumer_open(client, &options, give_up, NULL, &consumer) == TENON_CLIENT_OK);
  tenon_receipt receipt = {.size = sizeof receipt};
  EXPECT(tenon_producer_send(producer, &message, &receipt) == TENON_CLIENT_OK);
  EXPECT(reached(&w.given_up, 1));

  const tenon_statistics_visitor visitor = {sizeof visitor, &w, on_producer, on_queue, on_server};
  EXPECT(tenon_client_statistics(client, &visitor) == TENON_CLIENT_OK);
  EXPECT(w.messages == 2 && w.bytes == 10 && w.timed == 2);
  EXPECT(w.queues_with_lag == 1 && w.servers_up == 2);
  EXPECT(tenon_consumer_close(consumer) == TENON_CLIENT_OK);
  tenon_consumer_destroy(consumer);
  tenon_producer_destroy(producer);
  tenon_client_destroy(client);
  char expected[256];
  snprintf(expected, sizeof expected, "c %s %s", topic, receipt.id);
  EXPECT(atomic_load(&w.given_up) == 1 && strcmp(w.event, expected) == 0);
  return 0;
}

static void inject(void* arg, const tenon_message* message, tenon_add_property_fn add, void* to) {
  (void)arg, (void)message;
  add(to, "traceparent", "00-1-2-01");
}

static void on_property(
    void* arg, const char* name, size_t name_length, const char* value, size_t value_length) {
  if (name_length == strlen("traceparent") && memcmp(name, "traceparent", name_length) == 0) {
    snprintf(arg, 32, "%.*s", (int)value_length, value);
  }
}

static void extract(void* arg, const tenon_consume_call* call) {
  tenon_delivery_properties(call->messages[0], on_property, arg);
}

int scenario_trace_context(const char* name_servers, const char* topic) {
  tenon_client* client = connect_to(name_servers);
  const tenon_send_hook send_hook = {.size = sizeof send_hook, .properties = inject};
  const tenon_producer_options sending = {.size = sizeof sending, .hook = &send_hook};
  tenon_producer* producer = NULL;
  EXPECT(tenon_producer_open(client, &sending, &producer) == TENON_CLIENT_OK);
  const tenon_message message = text(topic, "hello");
  EXPECT(tenon_producer_send(producer, &message, NULL) == TENON_CLIENT_OK);

  char context[32] = "";
  const tenon_consume_hook hook = {.size = sizeof hook, .arg = context, .before = extract};
  const tenon_subscription all = {.topic = topic};
  const tenon_pop_options options = {.size = sizeof options,
                                     .group = "c",
                                     .subscriptions = &all,
                                     .subscription_count = 1,
                                     .start = TENON_START_FIRST,
                                     .hook = &hook};
  tenon_pop* pop = NULL;
  EXPECT(tenon_pop_open(client, &options, &pop) == TENON_CLIENT_OK);
  tenon_popped* popped = NULL;
  size_t count = 0;
  EXPECT(tenon_pop_receive(pop, 30000, &popped, 1, &count) == TENON_CLIENT_OK && count == 1);
  EXPECT(strcmp(context, "00-1-2-01") == 0);
  tenon_popped_free(popped);
  tenon_pop_destroy(pop);
  tenon_producer_destroy(producer);
  tenon_client_destroy(client);
  return 0;
}
