/* The C interface of a consumer that acknowledges messages one by one (POP). Part of tenon/client.h, whose rules hold.
 * Every function of the consumer blocks, and any number of threads may call them at once. */
#ifndef TENON_CLIENT_POP_H
#define TENON_CLIENT_POP_H

#include "tenon/client.h"

#ifdef __cplusplus
extern "C" {
#endif

typedef struct tenon_pop tenon_pop;       /* keeps what it needs of the client alive */
typedef struct tenon_popped tenon_popped; /* a message and the right to acknowledge it */

typedef struct tenon_pop_options {
  size_t size;
  const char* group;
  const tenon_subscription* subscriptions;
  size_t subscription_count;
  int64_t invisible_ms; /* the group does not get a received message again for so long; 0: 30000 */
  int32_t start;        /* TENON_START_LAST or TENON_START_FIRST: where a new group starts */
  int32_t fifo; /* 1: a queue delivers nothing while earlier messages of it are unacknowledged */
  const struct tenon_consume_hook* hook; /* sees every received message; NULL: nobody */
} tenon_pop_options;

TENON_CLIENT_API int32_t tenon_pop_open(tenon_client* client,
                                        const tenon_pop_options* options,
                                        tenon_pop** out) TENON_CLIENT_NOTHROW;
/* Waits at most wait_ms for messages. Puts *count of them, at most `room` and 32, into `messages`; each is to be freed. */
TENON_CLIENT_API int32_t tenon_pop_receive(tenon_pop* pop,
                                           int64_t wait_ms,
                                           tenon_popped** messages,
                                           size_t room,
                                           size_t* count) TENON_CLIENT_NOTHROW;
/* The messages are done. After a failure all of them may be given again. */
TENON_CLIENT_API int32_t tenon_pop_ack(tenon_pop* pop,
                                       tenon_popped* const* messages,
                                       size_t count) TENON_CLIENT_NOTHROW;
/* The message is delivered again so long from now, unless it is acknowledged before. */
TENON_CLIENT_API int32_t tenon_pop_set_invisible(tenon_pop* pop,
                                                 tenon_popped* message,
                                                 int64_t invisible_ms) TENON_CLIENT_NOTHROW;
/* Ends the calls of tenon_pop_receive() with TENON_CLIENT_CANCELLED and leaves the group. */
TENON_CLIENT_API int32_t tenon_pop_close(tenon_pop* pop) TENON_CLIENT_NOTHROW;
TENON_CLIENT_API void tenon_pop_destroy(tenon_pop* pop) TENON_CLIENT_NOTHROW;

/* For the functions tenon_delivery_*(); valid until the message is freed. */
TENON_CLIENT_API const tenon_delivery* tenon_popped_delivery(const tenon_popped* message)
    TENON_CLIENT_NOTHROW;
/* Does not acknowledge it. */
TENON_CLIENT_API void tenon_popped_free(tenon_popped* message) TENON_CLIENT_NOTHROW;

#ifdef __cplusplus
}
#endif
#endif /* TENON_CLIENT_POP_H */
