// The first process of a test VM. Allocates the cipher of the SEV-SNP driver before and after the image's own /init, and
// prints the results and the kernel's log. It is in C because safe Rust cannot bind an AF_ALG socket.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if_alg.h>
#include <sched.h>
#include <stdio.h>
#include <sys/klog.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

enum { MODULE_INIT_COMPRESSED_FILE = 4, SYSLOG_ACTION_READ_ALL = 3 };

static const char *allocate(void) {
    struct sockaddr_alg cipher = {.salg_family = AF_ALG, .salg_type = "aead", .salg_name = "gcm(aes)"};
    return bind(socket(AF_ALG, SOCK_SEQPACKET, 0), (struct sockaddr *)&cipher, sizeof cipher) ? "missing" : "allocated";
}

int main(void) {
    syscall(SYS_finit_module, open("/af_alg.ko.xz", O_RDONLY), "", MODULE_INIT_COMPRESSED_FILE);
    syscall(SYS_finit_module, open("/algif_aead.ko.xz", O_RDONLY), "", MODULE_INIT_COMPRESSED_FILE);
    const char *before = allocate();

    // /init loads its modules, finds no disk, and powers off. In a namespace of its own, that ends only /init.
    unshare(CLONE_NEWPID);
    if (fork() == 0) return execl("/init", "/init", (char *)NULL);
    wait(NULL);

    static char log[1 << 18];
    klogctl(SYSLOG_ACTION_READ_ALL, log, sizeof log - 1);
    int serial = open("/dev/ttyS0", O_WRONLY);
    dprintf(serial, "%s\ngcm(aes): %s, then %s\n", log, before, allocate());
    // The kernel panics when this process ends, which stops QEMU.
    return tcdrain(serial);
}
