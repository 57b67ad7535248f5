/* Preloaded into a server by --late: the threads that work on after a response wake up late, as on a
 * loaded machine. A case that does not wait for their work then fails in most runs. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

static int is_late(void) {
  static const char* const late[] = {
      "store-follow", "store-queues", "store-scrub", "registrar", "log-repair", "pop-lite"};
  char thread[16] = "";
  prctl(PR_GET_NAME, thread);
  for (size_t i = 0; i < sizeof late / sizeof *late; ++i) {
    if (strcmp(thread, late[i]) == 0) {
      return 1;
    }
  }
  return 0;
}

int pthread_cond_clockwait(pthread_cond_t* condition,
                           pthread_mutex_t* mutex,
                           clockid_t clock,
                           const struct timespec* until) {
  int (*real)(pthread_cond_t*, pthread_mutex_t*, clockid_t, const struct timespec*) = NULL;
  *(void**)&real = dlsym(RTLD_NEXT, "pthread_cond_clockwait");
  const int status = real(condition, mutex, clock, until);
  if (is_late()) {
    pthread_mutex_unlock(mutex);
    usleep(200000);
    pthread_mutex_lock(mutex);
  }
  return status;
}
