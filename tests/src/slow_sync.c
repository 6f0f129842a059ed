// Preloaded into a broker. While the file that SLOW_SYNC_FILE names holds two numbers, each fsync
// takes a random number of milliseconds between them.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <unistd.h>

#define NEXT(name) ((__typeof__(name) *)dlsym(RTLD_NEXT, #name))

__attribute__((constructor)) static void seed(void) {
    srandom(atoi(getenv("SLOW_SYNC_SEED")));
}

static void delay(void) {
    FILE *file = fopen(getenv("SLOW_SYNC_FILE"), "re");
    if (!file) return;
    long least, most;
    int count = fscanf(file, "%ld %ld", &least, &most);
    fclose(file);
    if (count == 2) usleep(1000 * (least + random() % (most - least + 1)));
}

int fsync(int fd) {
    delay();
    return NEXT(fsync)(fd);
}

int fdatasync(int fd) {
    delay();
    return NEXT(fdatasync)(fd);
}

int syncfs(int fd) {
    delay();
    return NEXT(syncfs)(fd);
}

ssize_t pwritev2(int fd, const struct iovec *parts, int count, off_t offset, int flags) {
    if (flags & RWF_DSYNC) delay();
    return NEXT(pwritev2)(fd, parts, count, offset, flags);
}
