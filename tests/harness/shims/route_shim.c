/* Sends a process's connections through proxies. The variable ROUTE_<port> names the port to use in its place. */
#define _GNU_SOURCE
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int connect(int fd, __CONST_SOCKADDR_ARG address, socklen_t length) {
  if (length == sizeof(struct sockaddr_in) && address.__sockaddr__->sa_family == AF_INET) {
    struct sockaddr_in routed = *address.__sockaddr_in__;
    char name[16];
    (void)snprintf(name, sizeof name, "ROUTE_%d", ntohs(routed.sin_port));
    const char* port = getenv(name);
    if (port != NULL) {
      routed.sin_port = htons((uint16_t)strtol(port, NULL, 10));
      return (int)syscall(SYS_connect, fd, &routed, length);
    }
  }
  return (int)syscall(SYS_connect, fd, address.__sockaddr__, length);
}
