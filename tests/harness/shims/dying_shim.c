/* Kills the process once it has made as many renames as the variable RENAMES says, at the next one. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

int rename(const char* from, const char* to) {
  static long done;
  const char* allowed = getenv("RENAMES");
  if (allowed != NULL && done++ == strtol(allowed, NULL, 10)) {
    (void)raise(SIGKILL);
  }
  return renameat(AT_FDCWD, from, AT_FDCWD, to);
}
