/* Preloaded into a broker: faults of the last step of a put into a directory called "bucket". A fault
 * is on while a file of its name exists in the directory $FAULTS. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int is_on(const char* fault) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%s", getenv("FAULTS"), fault);
  return access(path, F_OK) == 0;
}

int rename(const char* from, const char* to) {
  const char* name = strstr(to, "/bucket/");
  const int catalog = name != NULL && strstr(name, "/catalog/") != NULL;
  while (catalog && is_on("catalog-hangs")) {
    usleep(10000);
  }
  const int result = renameat(AT_FDCWD, from, AT_FDCWD, to);
  if (name != NULL && is_on(catalog ? "catalog-response-lost" : "object-response-lost")) {
    errno = ETIMEDOUT;
    return -1;
  }
  return result;
}
