// Preloaded into a node (hanging-disk.ts). Every flush blocks for as long as the file named by $HANGING_DISK exists
// and is empty. Otherwise, it takes one millisecond for each byte of that file.
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static void waitForDisk() {
  const char *flag = getenv("HANGING_DISK");
  struct stat file;
  while (flag != nullptr && stat(flag, &file) == 0) {
    if (file.st_size > 0) return (void)usleep(1000 * file.st_size);
    usleep(20000);
  }
}

extern "C" int fsync(int fd) {
  waitForDisk();
  return syscall(SYS_fsync, fd);
}

extern "C" int fdatasync(int fd) {
  waitForDisk();
  return syscall(SYS_fdatasync, fd);
}

extern "C" ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t offset) {
  if (fcntl(fd, F_GETFL) & O_DSYNC) waitForDisk();
  return syscall(SYS_pwrite64, fd, bytes, count, offset);
}

extern "C" ssize_t pwrite(int fd, const void *bytes, size_t count, off_t offset) {
  return pwrite64(fd, bytes, count, offset);
}
