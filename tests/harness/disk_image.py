"""ext4 or XFS in a loop-mounted image, whose power can be cut and whose writes can fail.

    disk = Disk(ctx, "xfs").holds(broker)
    ...
    broker.kill()
    disk.write_back_some(rng)
    disk.cut()
    broker.start()

Importing this gives the program a mount namespace of its own, so its mounts and loop devices end with its processes.
"""

import contextlib
import ctypes
import fcntl
import mmap
import os
import pathlib
import shutil
import struct
import subprocess

from tests.harness import clients
from tests.harness.servers import wait_for

KINDS = ("ext4", "xfs")
PAGE = mmap.PAGESIZE
MKFS = {"ext4": ["-b", "4096", "-m", "0", "-E", "lazy_itable_init=0,lazy_journal_init=0"], "xfs": []}
CLONE_NEWNS = 0x20000
FS_IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2
FIFREEZE, FITHAW = 0xC0045877, 0xC0045878
FS_IOC_FIEMAP, FIEMAP_FLAG_SYNC = 0xC020660B, 1
WRITE_AND_WAIT = 7  # sync_file_range
PUNCH_HOLE = 3  # fallocate

libc = ctypes.CDLL(None, use_errno=True)
libc.sync_file_range.argtypes = [ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint]
libc.fallocate.argtypes = [ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64]


def complaint_of(*argv):
    """Empty if the command succeeds."""
    done = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    return f"{argv[0]}: {' '.join(done.stderr.split())}" if done.returncode else ""


def run(*argv):
    complaint = complaint_of(*argv)
    assert not complaint, complaint


def enter_own_namespace():
    """Empty, or why nothing can be mounted. Only threads that start later share the namespace."""
    if libc.unshare(CLONE_NEWNS) != 0:
        return os.strerror(ctypes.get_errno())
    return complaint_of("mount", "--make-rprivate", "/")


REFUSAL = enter_own_namespace()


def skip_if(refusal):
    if refusal:
        raise clients.Missing(f"mounting a small disk needs a privilege: {refusal}")


@contextlib.contextmanager
def opened(path, flags=os.O_RDONLY):
    fd = os.open(path, flags, 0o600)
    try:
        yield fd
    finally:
        os.close(fd)


def files_in(folder):
    return sorted(os.path.join(parent, name) for parent, _, names in os.walk(folder) for name in names)


def extents(path):
    """(position on the device, length) of the parts of a file, which is synced for this."""
    most = 1024
    request = bytearray(struct.pack("=QQIIII", 0, 1 << 62, FIEMAP_FLAG_SYNC, 0, most, 0) + bytes(56 * most))
    with opened(path) as fd:
        fcntl.ioctl(fd, FS_IOC_FIEMAP, request)
    return [struct.unpack_from("=QQ", request, 40 + 56 * i) for i in range(struct.unpack_from("=I", request, 20)[0])]


class Disk:
    """Mounted at folder until the case ends. The image is a sparse file in memory; XFS needs 300 MB or more."""

    def __init__(self, ctx, kind="ext4", megabytes=None):
        skip_if(REFUSAL)
        mkfs = shutil.which(f"mkfs.{kind}", path=os.environ["PATH"] + ":/usr/sbin:/sbin")
        if not mkfs:
            raise clients.Missing(f"mkfs.{kind} is not installed (tests/install_packages.sh test)")
        self.kind, self.size, self.keep = kind, (megabytes or (300 if kind == "xfs" else 128)) << 20, ctx.runner.keep
        self.folder, self.memory = os.path.realpath(ctx.temp(kind)), os.path.realpath(ctx.temp("image"))
        self.image = os.path.join(self.memory, "image")
        ctx.cleanup.insert(0, self)  # it outlasts the servers
        skip_if(complaint_of("mount", "-t", "tmpfs", "-o", f"size={2 * self.size}", "tmpfs", self.memory))
        with open(self.image, "wb") as f:
            f.truncate(self.size)
        run(mkfs, "-q", *MKFS[kind], self.image)
        skip_if(self._mount())

    def holds(self, broker):
        """Puts the store of a broker that has not run yet here."""
        broker.config["broker"]["store_root"] = os.path.join(self.folder, "store")
        return self

    def _mount(self):
        return complaint_of("mount", "-t", self.kind, "-o", "loop", self.image, self.folder)

    def _assert_own(self, fd):
        device = os.fstat(fd).st_dev
        backing = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
        assert backing.exists() and backing.read_text().strip() == self.image, (
            f"this file system is not in {self.image}"
        )

    def write_back(self, path, begin=0, length=0):
        """As the kernel may at any time; length 0 is up to the end. Blocks that are new to the file also need
        commit_journal."""
        with opened(path) as fd:
            assert libc.sync_file_range(fd, begin, length, WRITE_AND_WAIT) == 0, (
                f"{path}: {os.strerror(ctypes.get_errno())}"
            )

    def commit_journal(self):
        """As the sync of any other program does."""
        path = os.path.join(self.folder, "bystander")
        with opened(path, os.O_WRONLY | os.O_CREAT) as fd:
            os.fsync(fd)
        os.unlink(path)

    def write_back_some(self, rng):
        """None, some or all pages of each file, and mostly the journal. Nothing may be deleting files meanwhile."""
        for path in files_in(self.folder):
            share = rng.choice((0, 0, 0.3, 0.7, 1))
            for begin in range(0, os.path.getsize(path) if share else 0, PAGE):
                if rng.random() < share:
                    self.write_back(path, begin, PAGE)
        if rng.random() < 0.75:
            self.commit_journal()

    def cut(self):
        """Loses all that has not reached the device, and mounts again. Kill the users of the disk first."""
        with opened(self.folder) as fd:
            self._assert_own(fd)  # of the very descriptor: this call would stop the machine's own file system as well
            fcntl.ioctl(fd, FS_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        self.remount()

    @contextlib.contextmanager
    def frozen(self):
        """As by fsfreeze, for a snapshot."""
        with opened(self.folder) as fd:
            self._assert_own(fd)
            fcntl.ioctl(fd, FIFREEZE, 0)
            try:
                yield
            finally:
                fcntl.ioctl(fd, FITHAW, 0)

    def remount(self):
        """Writes the dirty pages, and forgets the page cache."""
        # A child that another thread is starting holds this program's descriptors for a moment.
        wait_for(f"nobody uses {self.folder}", lambda: not complaint_of("umount", self.folder))
        complaint = self._mount()
        assert not complaint, complaint

    @contextlib.contextmanager
    def failing_writes(self, path):
        """Meanwhile the device fails each write to the blocks that this file has, and reads them as zeros; afterwards
        they are as before. The journal and other files work. Enter while nothing writes to the file.

        The blocks become the only holes of the image, and the memory that holds it has no room to fill them."""
        with opened(path) as fd:
            self._assert_own(fd)
        pathlib.Path(path).read_bytes()  # into the page cache, which hides the zeros
        with opened(self.image, os.O_RDWR) as image:
            os.posix_fallocate(image, 0, self.size)
            saved = {at: os.pread(image, length, at) for at, length in extents(path)}
            for at, data in saved.items():
                assert libc.fallocate(image, PUNCH_HOLE, at, len(data)) == 0, os.strerror(ctypes.get_errno())
            run("mount", "-o", f"remount,size={os.fstat(image).st_blocks * 512}", self.memory)
            try:
                yield
            finally:
                run("mount", "-o", f"remount,size={2 * self.size}", self.memory)
                for at, data in saved.items():
                    os.pwrite(image, data, at)

    def stop(self):
        if self.keep:
            complaint_of("cp", "-a", self.folder, self.folder + "-kept")
        for folder in (self.folder, self.memory):
            complaint_of("umount", "--lazy", folder)
