/* A service: tells each TCP client in one line whether the broker is ready, as a load balancer's
 * agent check expects it. */
#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <tenon/abi/options.h>
#include <tenon/abi/service.h>
#include <unistd.h>

static const tenon_config_key keys[] = {{sizeof keys[0],
                                         TENON_TYPE_STRING,
                                         "host",
                                         "127.0.0.1",
                                         "IPv4 address to listen on",
                                         TENON_KEY_PER_NODE,
                                         0},
                                        {sizeof keys[0],
                                         TENON_TYPE_INT,
                                         "port",
                                         "0",
                                         "port to listen on; 0: any",
                                         TENON_KEY_PER_NODE,
                                         0}};

typedef struct agent {
  tenon_plugin plugin;
  const tenon_host* host;
  tenon_host_exec exec;
  tenon_host_broker broker;
  char ip[INET_ADDRSTRLEN + 1];
  struct sockaddr_in address;
  int listener;
  uint64_t thread;
} agent;

/* Checks the options and opens nothing: `tenon config check` runs this beside a live broker. */
static tenon_status init(void* self, tenon_error* err) {
  agent* me = self;
  tenon_str ip = tenon_str_of("127.0.0.1");
  int64_t port = 0;
  tenon_status status = tenon_read_option(me->host, "host", TENON_TYPE_STRING, &ip, err);
  if (status >= 0) {
    status = tenon_read_option(me->host, "port", TENON_TYPE_INT, &port, err);
  }
  if (status < 0) {
    return status;
  }
  snprintf(me->ip, sizeof me->ip, "%.*s", (int)ip.len, ip.ptr);
  if (inet_pton(AF_INET, me->ip, &me->address.sin_addr) != 1) {
    return tenon_fail(err, TENON_INVALID, "host must be an IPv4 address");
  }
  if (port < 0 || port > UINT16_MAX) {
    return tenon_fail(err, TENON_INVALID, "port must be from 0 to 65535");
  }
  me->address.sin_family = AF_INET;
  me->address.sin_port = htons((uint16_t)port);
  return TENON_OK;
}

static void serve(void* self, uint64_t unused) {
  (void)unused;
  const agent* me = self;
  for (;;) {
    const int client = accept(me->listener, NULL, NULL);
    if (client >= 0) {
      const char* line = me->broker.ready(me->host->ctx, NULL) < 0 ? "down\n" : "up\n";
      send(client, line, strlen(line), MSG_NOSIGNAL | MSG_DONTWAIT);
      close(client);
    } else if (errno == EINVAL) {
      return;
    } else {
      poll(NULL, 0, 100); /* out of descriptors, for example */
    }
  }
}

static tenon_status activate(void* self, tenon_error* err) {
  agent* me = self;
  void* ctx = me->host->ctx;
  tenon_adopt(&me->exec, sizeof me->exec, me->host->get_interface(ctx, TENON_HOST_EXEC_IID));
  tenon_adopt(&me->broker, sizeof me->broker, me->host->get_interface(ctx, TENON_HOST_BROKER_IID));
  const int on = 1;
  struct sockaddr* address = (struct sockaddr*)&me->address;
  socklen_t bytes = sizeof me->address;
  me->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (me->listener < 0 || setsockopt(me->listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
      bind(me->listener, address, bytes) != 0 || listen(me->listener, SOMAXCONN) != 0 ||
      getsockname(me->listener, address, &bytes) != 0 ||
      me->exec.thread(ctx, tenon_str_of("agent"), serve, me, 0, &me->thread) < 0) {
    char why[128];
    snprintf(why,
             sizeof why,
             "cannot listen on %s:%d: %s",
             me->ip,
             ntohs(me->address.sin_port),
             strerror(errno));
    close(me->listener);
    return tenon_fail(err, TENON_IO, why);
  }
  return TENON_OK;
}

static void deactivate(void* self) {
  const agent* me = self;
  shutdown(me->listener, SHUT_RDWR); /* ends accept() */
  me->exec.join(me->host->ctx, me->thread);
  close(me->listener);
}

static void endpoints(void* self, const tenon_sink* out) {
  const agent* me = self;
  char url[48];
  snprintf(url, sizeof url, "tcp://%s:%d", me->ip, ntohs(me->address.sin_port));
  const tenon_kv pair = {tenon_str_of("agent"), tenon_str_of(url)};
  out->put(out->ctx, &pair, 1);
}

static const void* get_interface(void* self, const char* iid) {
  static const tenon_service service = {.size = sizeof service, .endpoints = endpoints};
  (void)self;
  return strcmp(iid, TENON_SERVICE_IID) == 0 ? &service : NULL;
}

static tenon_status make(const tenon_host* host, const tenon_plugin** out, tenon_error* err) {
  agent* me = calloc(1, sizeof *me);
  if (me == NULL) {
    return tenon_fail(err, TENON_NOMEM, "out of memory");
  }
  me->host = host;
  me->plugin = (tenon_plugin){.size = sizeof me->plugin,
                              .self = me,
                              .init = init,
                              .activate = activate,
                              .deactivate = deactivate,
                              .destroy = free,
                              .get_interface = get_interface};
  *out = &me->plugin;
  return TENON_OK;
}

TENON_SINGLE_PLUGIN("org.example.template",
                    "1.0.0",
                    "says up or down on a TCP port",
                    TENON_SERVICE_IID,
                    keys,
                    sizeof keys / sizeof keys[0],
                    make)
