/* Preloaded into a program: a resolver that knows only names under .test, a slow disk, and a
 * thread that gets no processor. A fault is on while a file of its name exists in the directory
 * $FAULTS. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_on(const char* fault) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%s", getenv("FAULTS"), fault);
  return access(path, F_OK) == 0;
}

int getaddrinfo(const char* name,
                const char* service,
                const struct addrinfo* hints,
                struct addrinfo** found) {
  int (*real)(const char*, const char*, const struct addrinfo*, struct addrinfo**) = NULL;
  *(void**)&real = dlsym(RTLD_NEXT, "getaddrinfo");
  if (name == NULL || strstr(name, ".test") == NULL) {
    return real(name, service, hints, found);
  }
  if (is_on("resolver-slow")) {
    sleep(5); /* as glibc waits for a first server that is silent */
  }
  while (is_on("resolver-hangs")) {
    usleep(10000);
  }
  if (is_on("resolver-fails")) {
    return EAI_AGAIN;
  }
  if (is_on("resolver-stale")) {
    return real("127.0.0.9", service, hints, found);
  }
  if (strcmp(name, "two.test") == 0 && is_on("second-address")) {
    const int status = real("127.0.0.1", service, hints, found);
    struct addrinfo** end = found;
    while (status == 0 && *end != NULL) {
      end = &(*end)->ai_next;
    }
    return status != 0 ? status : real("127.0.0.3", service, hints, end);
  }
  return strcmp(name, "missing.test") == 0 ? EAI_NONAME : real("127.0.0.1", service, hints, found);
}

/* The thread that talks to a name server is woken by the response, and does not run. */
int pthread_cond_wait(pthread_cond_t* condition, pthread_mutex_t* mutex) {
  const struct timespec never = {.tv_sec = (time_t)1 << 33};
  const int status = pthread_cond_timedwait(condition, mutex, &never);
  char thread[16] = "";
  prctl(PR_GET_NAME, thread);
  if (strcmp(thread, "registrar") == 0 && is_on("registrar-starves")) {
    pthread_mutex_unlock(mutex);
    fputs("the registrar starves\n", stderr);
    while (is_on("registrar-starves")) {
      usleep(10000);
    }
    pthread_mutex_lock(mutex);
  }
  return status;
}

static void wait_for_the_disk(void) {
  if (is_on("disk-slow")) {
    usleep(400000);
  }
}

int fsync(int fd) {
  wait_for_the_disk();
  return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
  wait_for_the_disk();
  return (int)syscall(SYS_fdatasync, fd);
}

int msync(void* at, size_t bytes, int flags) {
  wait_for_the_disk();
  return (int)syscall(SYS_msync, at, bytes, flags);
}

int remove(const char* path) {
  if (strstr(path, "/consumequeue/") != NULL && is_on("slow-removal")) {
    sleep(1);
  }
  return unlink(path) == 0 ? 0 : rmdir(path);
}
