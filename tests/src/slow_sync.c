// Preloaded into a broker. While the file that SLOW_SYNC_FILE names holds two numbers, each fsync
// takes a random number of milliseconds between them. While that name with ".hold" exists, fsync()
// does not return, which the broker calls for directories and small files. While it exists with
// ".count", that file gets a byte for each call except those that commit to a journal.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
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

static void count_and_hold(int may_hold) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s.count", getenv("SLOW_SYNC_FILE"));
    int counter = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (counter >= 0 && (write(counter, ".", 1) != 1 || close(counter) != 0)) abort();
    snprintf(path, sizeof path, "%s.hold", getenv("SLOW_SYNC_FILE"));
    while (may_hold && access(path, F_OK) == 0) usleep(10000);
}

int fsync(int fd) {
    count_and_hold(1);
    delay();
    return NEXT(fsync)(fd);
}

int fdatasync(int fd) {
    count_and_hold(0);
    delay();
    return NEXT(fdatasync)(fd);
}

int syncfs(int fd) {
    count_and_hold(0);
    delay();
    return NEXT(syncfs)(fd);
}

ssize_t pwritev2(int fd, const struct iovec *parts, int count, off_t offset, int flags) {
    if (flags & RWF_DSYNC) delay();
    return NEXT(pwritev2)(fd, parts, count, offset, flags);
}
