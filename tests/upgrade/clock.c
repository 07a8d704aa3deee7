// Preloaded into a peer, this puts its monotonic clock ahead: by the seconds in the file that CLOCK_AHEAD names.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static int (*system_clock)(clockid_t, struct timespec *);
static volatile int64_t *seconds_ahead;

__attribute__((constructor)) static void start(void) {
  system_clock = dlsym(RTLD_NEXT, "clock_gettime");
  int file = open(getenv("CLOCK_AHEAD"), O_RDONLY);
  seconds_ahead = mmap(NULL, sizeof *seconds_ahead, PROT_READ, MAP_SHARED, file, 0);
  if (seconds_ahead == MAP_FAILED) abort();
  close(file);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  int failed = system_clock(clock, time);
  if (!failed && clock == CLOCK_MONOTONIC) time->tv_sec += *seconds_ahead;
  return failed;
}
