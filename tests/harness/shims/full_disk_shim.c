/* The fault "disk-full" of fault_shim.c. Preloaded alone, it does not slow the broker's clock and writes. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

static int is_on(const char* fault) {
  char path[4096];
  const int before = errno;
  snprintf(path, sizeof path, "%s/%s", getenv("FAULTS"), fault);
  const int on = access(path, F_OK) == 0;
  errno = before;
  return on;
}

/* Closes the folder. */
static fsblkcnt_t bytes_below(int folder) {
  DIR* entries = folder < 0 ? NULL : fdopendir(folder);
  if (entries == NULL) {
    return 0;
  }
  fsblkcnt_t bytes = 0;
  struct stat about;
  for (const struct dirent* one = readdir(entries); one != NULL; one = readdir(entries)) {
    if (one->d_name[0] != '.' && fstatat(folder, one->d_name, &about, AT_SYMLINK_NOFOLLOW) == 0) {
      bytes += S_ISDIR(about.st_mode) ? bytes_below(openat(folder, one->d_name, O_CLOEXEC))
                                      : (fsblkcnt_t)about.st_blocks * 512;
    }
  }
  closedir(entries);
  return bytes;
}

/* The file small-disk has its size, the bytes of other programs, and the folder that takes the rest. */
static void measure_small_disk(struct statvfs* out) {
  char path[4096];
  unsigned long size = 0, used = 0;
  const int before = errno;
  snprintf(path, sizeof path, "%s/small-disk", getenv("FAULTS"));
  FILE* file = fopen(path, "re");
  if (file != NULL && fscanf(file, "%lu %lu %4095[^\n]", &size, &used, path) == 3) {
    used += bytes_below(open(path, O_CLOEXEC));
    out->f_blocks = size / out->f_frsize;
    out->f_bfree = out->f_bavail = used < size ? (size - used) / out->f_frsize : 0;
  }
  if (file != NULL) {
    fclose(file);
  }
  errno = before;
}

/* Half used, nearly full or small, whatever the machine's own disk is. */
int statvfs(const char* path, struct statvfs* out) {
  (void)path;
  const fsblkcnt_t unused = is_on("disk-full") ? 1 << 20 : 1 << 24;
  *out = (struct statvfs){.f_bsize = 4096,
                          .f_frsize = 4096,
                          .f_blocks = 1 << 25,
                          .f_bfree = unused,
                          .f_bavail = unused};
  measure_small_disk(out);
  return 0;
}
