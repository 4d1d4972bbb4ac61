// Preloaded into a node (full-disk.ts). Writes to journals and images fail while the file named by $FULL_DISK exists.
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool isFull(int fd) {
  const char *flag = getenv("FULL_DISK");
  if (flag == nullptr || access(flag, F_OK) != 0) return false;
  char link[32], path[PATH_MAX] = {};
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/values/") != nullptr;
}

extern "C" ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t offset) {
  if (!isFull(fd)) return syscall(SYS_pwrite64, fd, bytes, count, offset);
  errno = ENOSPC;
  return -1;
}

extern "C" ssize_t pwrite(int fd, const void *bytes, size_t count, off_t offset) {
  return pwrite64(fd, bytes, count, offset);
}
