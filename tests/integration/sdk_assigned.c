/* sdk_assigned NAMESRV GROUP TOPIC: a C consumer that leaves its queues to the broker. It prints a
 * line for each body until it is killed. */
#include "tenon/client.h"

#include <stdio.h>

int main(int argc, char** argv) {
  if (argc != 4) {
    return 2;
  }
  const tenon_client_options where = {.size = sizeof where, .name_servers = argv[1]};
  const tenon_subscription topic = {.topic = argv[3]};
  const tenon_pull_options options = {.size = sizeof options,
                                      .group = argv[2],
                                      .subscriptions = &topic,
                                      .subscription_count = 1,
                                      .allocator = TENON_BROKER_ALLOCATOR};
  tenon_client* client = NULL;
  tenon_pull* pull = NULL;
  if (tenon_client_connect(&where, &client) == TENON_CLIENT_OK &&
      tenon_pull_open(client, &options, &pull) == TENON_CLIENT_OK) {
    const tenon_delivery* const* messages = NULL;
    size_t count = 0;
    while (tenon_pull_poll(pull, 1000, &messages, &count) == TENON_CLIENT_OK) {
      for (size_t i = 0; i < count; ++i) {
        size_t length = 0;
        const char* body = tenon_delivery_body(messages[i], &length);
        printf("%.*s\n", (int)length, body);
      }
      fflush(stdout);
    }
  }
  puts(tenon_client_error_text());
  return 1;
}
