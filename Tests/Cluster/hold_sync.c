/* For LD_PRELOAD: a disk whose fdatasync takes no time, except for one that the test holds.
 *
 * When the file SYNC_TO_HOLD exists, the next fdatasync of an event loop's thread renames it to
 * SYNC_HELD, and returns once the test has removed that.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

int fdatasync(int descriptor) {
    (void)descriptor;
    char thread[16] = "";
    prctl(PR_GET_NAME, thread);
    const char *held = getenv("SYNC_HELD");
    if (strncmp(thread, "loop-", 5) == 0 && rename(getenv("SYNC_TO_HOLD"), held) == 0) {
        while (access(held, F_OK) == 0) usleep(1000);
    }
    return 0;
}
