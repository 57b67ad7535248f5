/* Preloaded into a broker: makes a directory called "bucket" behave like a distant one. Each request
 * takes $REQUEST_MS, and waits while its path contains the text of the file $FAULTS/VERB-hangs. It
 * is noted in $FAULTS/requests as "VERB bytes path": a get when it has read, others when they begin. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static __thread int get_fd = -1;
static __thread char get_path[1024];

static int open_own(const char* name, const char* suffix, int flags) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%s%s", getenv("FAULTS"), name, suffix);
  return openat(AT_FDCWD, path, flags | O_CLOEXEC, 0666);
}

static void note(const char* verb, long bytes, const char* path) {
  char line[2048];
  const int length = snprintf(line, sizeof line, "%s %ld %s\n", verb, bytes, path);
  const int fd = open_own("requests", "", O_WRONLY | O_CREAT | O_APPEND);
  if (write(fd, line, length) != length) {
    abort();
  }
  close(fd);
}

static int hangs(const char* verb, const char* path) {
  char text[256] = "";
  const int fd = open_own(verb, "-hangs", O_RDONLY);
  if (fd < 0) {
    return 0;
  }
  const int found = read(fd, text, sizeof text - 1) > 0 && strstr(path, text) != NULL;
  close(fd);
  return found;
}

static void request(const char* verb, const char* path) {
  if (hangs(verb, path)) {
    note("HANGS", 0, path);
  }
  while (hangs(verb, path)) {
    usleep(20000);
  }
  usleep(1000 * atoi(getenv("REQUEST_MS")));
}

int open(const char* path, int flags, ...) {
  va_list more;
  va_start(more, flags);
  const int mode = va_arg(more, int);
  va_end(more);
  const int gets = strstr(path, "/bucket/") != NULL && flags == (O_RDONLY | O_CLOEXEC);
  if (gets) {
    request("GET", path);
    snprintf(get_path, sizeof get_path, "%s", path);
  }
  const int fd = openat(AT_FDCWD, path, flags, mode);
  get_fd = gets ? fd : -1;
  return fd;
}

ssize_t pread(int fd, void* out, size_t bytes, off_t at) {
  const long got = syscall(SYS_pread64, fd, out, bytes, at);
  if (fd == get_fd && got > 0) {
    get_fd = -1;
    note("GET", got, get_path);
  }
  return got;
}

int rename(const char* from, const char* to) {
  if (strstr(to, "/bucket/") != NULL) {
    note("PUT", 0, to);
    request("PUT", to);
  }
  return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

int unlink(const char* path) {
  if (strstr(path, "/bucket/") != NULL) {
    note("DELETE", 0, path);
    request("DELETE", path);
  }
  return unlinkat(AT_FDCWD, path, 0);
}
