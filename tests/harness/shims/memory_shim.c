/* Preloaded into a broker. Large allocations of a thread fail while a file of its name exists in the
 * directory $FAULTS. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

void* __libc_malloc(size_t bytes);

void* malloc(size_t bytes) {
  if (bytes >= 500000) {
    char thread[16] = "";
    char path[4096];
    prctl(PR_GET_NAME, thread);
    snprintf(path, sizeof path, "%s/%.4s", getenv("FAULTS"), thread); /* without a number */
    if (access(path, F_OK) == 0) {
      errno = ENOMEM;
      return NULL;
    }
  }
  return __libc_malloc(bytes);
}
