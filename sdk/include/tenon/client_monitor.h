/* Events and statistics of a client. Part of tenon/client.h, whose rules hold. Everything that functions are shown is valid
 * during the call, and texts are never NULL. */
#ifndef TENON_CLIENT_MONITOR_H
#define TENON_CLIENT_MONITOR_H

#include "tenon/client.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Later versions may add kinds. */
typedef enum tenon_client_event_kind {
  TENON_CLIENT_EVENT_ACCESS_DENIED = 0,    /* wrong credentials, or the account lacks a right */
  TENON_CLIENT_EVENT_SERVER_LOST = 1,      /* a broker or name server does not respond */
  TENON_CLIENT_EVENT_SERVER_BACK = 2,      /* it responds again */
  TENON_CLIENT_EVENT_COMMIT_FAILED = 3,    /* a consumer's offset was not stored */
  TENON_CLIENT_EVENT_REBALANCED = 4,       /* this member has gained or lost queues of the topic */
  TENON_CLIENT_EVENT_MESSAGE_GIVEN_UP = 5, /* now a dead letter, or dropped when broadcasting */
  /* A transaction's commit was rejected, or its outcome stays unknown, after its send had returned. */
  TENON_CLIENT_EVENT_TRANSACTION_UNCONFIRMED = 6,
  /* A broker lacks the consumer group and does not create it, so it delivers nothing. */
  TENON_CLIENT_EVENT_GROUP_MISSING = 7
} tenon_client_event_kind;

/* Texts that do not apply are "". */
typedef struct tenon_client_event {
  size_t size;
  int32_t kind; /* tenon_client_event_kind */
  int32_t code; /* of the cause, or TENON_CLIENT_OK; tenon_client_error_*() tell more */
  const char* group;
  const char* topic;
  const char* message_id;
  const char* server; /* address or broker name */
  const char* text;   /* one line for people, with all of the above */
} tenon_client_event;

/* Called one event at a time, on a thread of the client. Must not block. */
typedef void (*tenon_client_event_fn)(void* arg, const tenon_client_event* event);

/* Events are logged unless there is a callback. A failure that lasts is reported once. NULL removes the callback, and so does
 * tenon_client_destroy(); outside of callbacks, both return when it has seen the events that wait. */
TENON_CLIENT_API int32_t tenon_client_on_event(tenon_client* client,
                                               tenon_client_event_fn callback,
                                               void* arg) TENON_CLIENT_NOTHROW;

typedef struct tenon_producer_statistics {
  size_t size;
  const char* group;
  uint64_t messages; /* stored; one-way: written */
  uint64_t bytes;    /* of their bodies as sent */
  uint64_t errors;   /* sends that ended with an error, after their retries */
  uint64_t in_flight;
  uint64_t in_flight_bytes;
  uint64_t latency_sum_us; /* of `messages`, from the call to the response */
  size_t latency_count;    /* of the two arrays */
  const int64_t* latency_bounds_ms;
  const uint64_t* latency_at_most; /* how many of `messages` took at most each bound */
} tenon_producer_statistics;

/* A queue that a push or pull consumer owns. */
typedef struct tenon_queue_statistics {
  size_t size;
  const char* group;
  tenon_message_queue queue;
  uint64_t cached; /* messages that are fetched, and not finished or polled */
  uint64_t cached_bytes;
  int64_t lag; /* messages from the oldest of those to the end of the queue; -1: unknown */
} tenon_queue_statistics;

/* A broker or name server, as the connections to it show it. */
typedef struct tenon_server_statistics {
  size_t size;
  const char* address;
  int32_t reachable;
  int32_t denied; /* 1: it responded, and rejected the account */
} tenon_server_statistics;

/* Any of the functions may be NULL. */
typedef struct tenon_statistics_visitor {
  size_t size;
  void* arg; /* first argument of all */
  void (*producer)(void* arg, const tenon_producer_statistics* producer);
  void (*queue)(void* arg, const tenon_queue_statistics* queue);
  void (*server)(void* arg, const tenon_server_statistics* server);
} tenon_statistics_visitor;

/* Shows a snapshot to the visitor, which may be NULL. Producers count their sends from the first call on, so call it once at
 * the start. Blocks up to api_timeout_ms to ask brokers for the ends of queues. */
TENON_CLIENT_API int32_t tenon_client_statistics(
    tenon_client* client, const tenon_statistics_visitor* visitor) TENON_CLIENT_NOTHROW;

#ifdef __cplusplus
}
#endif
#endif /* TENON_CLIENT_MONITOR_H */
