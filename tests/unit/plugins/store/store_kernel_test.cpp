// The file store on other kernels and disks: large pages, no MADV_POPULATE_WRITE, a page that cannot be
// read.
#include "../../../support/wait_until.h"
#include "base/io.h"
#include "small_store.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include <fcntl.h>
#include <sys/mman.h>

namespace tenon::test {
namespace {

using store_file::io;
using store_file::system_io;

/// Around the store: replaced calls are the real ones again at its end.
struct OtherKernel {
  OtherKernel() = default;
  ~OtherKernel() { io() = system_io(); }
  OtherKernel(const OtherKernel&) = delete;
  OtherKernel& operator=(const OtherKernel&) = delete;

  /// Mappings begin at such pages, and calls that do not are refused, as the kernel does.
  static void use_pages_of(std::size_t bytes) {
    misaligned = 0;
    io().page_bytes = bytes;
    io().mmap = [](void*, std::size_t size, int prot, int flags, int fd, off_t offset) {
      const std::size_t page = io().page_bytes;
      const std::size_t small = system_io().page_bytes;
      const std::size_t used = (size + small - 1) / small * small;
      auto* room = static_cast<char*>(
          ::mmap(nullptr, used + page, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0));
      const std::size_t skip = (page - reinterpret_cast<std::uintptr_t>(room) % page) % page;
      ::munmap(room, skip);
      ::munmap(room + skip + used, page - skip);
      return ::mmap(room + skip, size, prot, flags | MAP_FIXED, fd, offset);
    };
    io().msync = [](void* at, std::size_t, int) { return aligned(at) ? 0 : -1; };
    io().populate = [](void* at, std::size_t size) {
      return aligned(at) ? system_io().populate(at, size) : -1;
    };
    io().load = io().forget = [](void* at, std::size_t) { aligned(at); };
    io().mincore = [](void* at, std::size_t size, unsigned char* present) {
      std::fill_n(present, (size + io().page_bytes - 1) / io().page_bytes, std::uint8_t{0});
      return aligned(at) ? 0 : -1;
    };
  }
  static void lack_populate() {
    io().populate = [](void*, std::size_t) {
      errno = EINVAL;
      return -1;
    };
  }
  static bool aligned(void* at) {
    if (reinterpret_cast<std::uintptr_t>(at) % io().page_bytes == 0) {
      return true;
    }
    ++misaligned;
    errno = EINVAL;
    return false;
  }

  inline static std::atomic<int> misaligned{0};
  inline static std::atomic<int> fallocate_errno{0};
};

/// More than the store takes for granted to be in memory.
void push_out_of_memory(StoreInstance& store) {
  Message m;
  m.topic = "Filler";
  m.body = std::string(500'000, 'f');
  for (int i = 0; i < 52; ++i) {
    REQUIRE(store.append(m).status == TENON_OK);
  }
}

}  // namespace

TEST_SUITE("store_file/kernels") {
  TEST_CASE("pages of 16 and 64 KiB: written, synced, read cold, cut and recovered") {
    for (const std::size_t page : {16'384u, 65'536u}) {
      if (page < system_io().page_bytes) {
        continue;
      }
      CAPTURE(page);
      const OtherKernel kernel;
      OtherKernel::use_pages_of(page);
      SmallStore s;
      s.host.set("commitlog_file", 1'100'000);  // none is a multiple of a page
      s.host.set("queue_file_bytes", 150'000);
      s.host.set("index_items", 20'000);
      s.host.set("queue_ext", 1);
      s.host.set("queue_ext_file", 700'000);
      s.host.record_arrivals = false;
      s.open();
      Message m;
      m.properties = properties_of({{"KEYS", "k"}});
      for (int round = 0; round < 30; ++round) {
        REQUIRE(s.store->append(std::vector<Message>(300, m)).back().status == TENON_OK);
        REQUIRE(s.store->table().flush_now(s.store->self(), TENON_NO_LIMIT, 60'000, nullptr) ==
                TENON_OK);
      }
      push_out_of_memory(*s.store);
      REQUIRE(s.host.reached(&tenon_progress::dispatched, s.store->log().end));
      const std::vector<Entry> entries = s.store->entries("TopicTest", 0, 0);
      REQUIRE(entries.size() == 9000);
      CHECK(s.store->fetch(entries[77].phys, entries[77].bytes).size() == entries[77].bytes);
      REQUIRE(s.store->table().truncate(
                  s.store->self(), entries[8000].phys, TENON_TRUNCATE_ERASE, nullptr) == TENON_OK);
      s.store->stop();
      for (const std::uint32_t mode : {TENON_RECOVER_CLEAN, TENON_RECOVER_CRASHED}) {
        REQUIRE_MESSAGE(s.store->recover(mode) == TENON_OK, s.store->error());
        CHECK(s.store->log().end == entries[8000].phys);
        CHECK(s.store->entries("TopicTest", 0, 0).size() == 8000);
      }
      CHECK(s.host.faulted() == TENON_OK);
      CHECK(OtherKernel::misaligned == 0);
    }
  }

  TEST_CASE("before Linux 5.14 a full disk refuses messages too, in the log and in a queue") {
    const OtherKernel kernel;
    OtherKernel::lack_populate();
    OtherKernel::fallocate_errno = 0;
    io().fallocate = [](int fd, int mode, off_t from, off_t bytes) {
      if (mode != 0 || OtherKernel::fallocate_errno == 0) {
        return system_io().fallocate(fd, mode, from, bytes);
      }
      errno = OtherKernel::fallocate_errno;
      return -1;
    };
    io().pwrite = [](int fd, const void* from, std::size_t bytes, off_t at) -> ssize_t {
      const int error = OtherKernel::fallocate_errno;
      if (error == 0 || error == EOPNOTSUPP || !store_file::is_hole_from(fd, 0)) {
        return system_io().pwrite(fd, from, bytes, at);
      }
      errno = error;
      return -1;
    };
    SmallStore s;
    s.open();
    Message m;
    m.body = std::string(800, 'b');  // two fit into the half file that is reserved at the least
    REQUIRE(s.store->append(m).status == TENON_OK);
    SUBCASE("no block is free") {
      OtherKernel::fallocate_errno = ENOSPC;
    }
    SUBCASE("the quota is used up") {
      OtherKernel::fallocate_errno = EDQUOT;
    }
    m.queue_id = 1;  // its first page cannot be had
    REQUIRE(s.store->append(m).status == TENON_OK);
    CHECK(s.store->bounds("TopicTest", 1).max == 0);
    std::int64_t taken = 1;
    tenon_status status = TENON_OK;
    while (taken < 20 && (status = s.store->append(m).status) == TENON_OK) {
      ++taken;
    }
    CHECK(status == TENON_FULL);
    // A file system that cannot allocate ahead has the pages touched.
    OtherKernel::fallocate_errno = EOPNOTSUPP;
    CHECK(s.store->append(m).queue_offset == taken);
    CHECK(wait_until([&] { return s.store->bounds("TopicTest", 1).max == taken + 1; }));
    CHECK(s.host.faulted() == TENON_OK);
  }

  TEST_CASE(
      "a page that the kernel cannot give is an error of the touch, and the others keep their "
      "bytes") {
    const TempFolder folder;
    const std::size_t page = io().page_bytes;
    std::ofstream(folder / "file") << std::string(page, 'x');
    const store_file::Fd fd(io().open((folder / "file").c_str(), O_RDWR, 0));
    void* data = ::mmap(nullptr, 2 * page, PROT_READ | PROT_WRITE, MAP_SHARED, fd.get(), 0);
    REQUIRE(data != MAP_FAILED);
    CHECK(store_file::touch_pages(data, page) == 0);
    const int failed = store_file::touch_pages(data, 2 * page) == 0 ? 0 : errno;
    CHECK(failed == EFAULT);
    CHECK(std::string(static_cast<const char*>(data), page) == std::string(page, 'x'));
    ::munmap(data, 2 * page);
  }

  TEST_CASE("an unreadable page of the log fails the read, with one line of file and offset") {
    const OtherKernel kernel;
    OtherKernel::use_pages_of(65'536);
    io().pread = [](int fd, void* to, std::size_t bytes, off_t offset) -> ssize_t {
      errno = EIO;
      return offset == 131'072 ? -1 : system_io().pread(fd, to, bytes, offset);
    };
    SmallStore s;
    s.host.set("commitlog_file", 1 << 20);
    s.open();
    Message m;
    m.body = std::string(100'000, 'b');
    const auto put = s.store->append(std::vector<Message>(3, m));
    push_out_of_memory(*s.store);
    for (int again = 0; again < 2; ++again) {
      CHECK(s.store->fetch(put[1].phys, put[1].bytes).empty());
      CHECK(s.store->call_status == TENON_IO);
    }
    const std::string log = s.host.log_text();
    const std::string place =
        "file=" + s.root / "commitlog/00000000000000000000 file_offset=131072: Input/output error";
    CHECK_MESSAGE(log.find(place) != std::string::npos, log);
    CHECK(log.find(place) == log.rfind(place));
    CHECK(s.store->fetch(put[0].phys, put[0].bytes).size() == put[0].bytes);
    CHECK(s.store->fetch(put[2].phys, put[2].bytes).size() == put[2].bytes);
  }

  TEST_CASE("a file whose size or name is beyond what a store can have is refused by name") {
    SmallStore s;
    std::filesystem::create_directories(s.root / "consumequeue/T/0");
    std::string file = s.root / "consumequeue/T/0/00000000000000000000";
    std::uint64_t bytes = 160;
    SUBCASE("size") {
      bytes = 2'147'483'660;
    }
    SUBCASE("name") {
      file = s.root / "consumequeue/T/0/18446744073709551520";
    }
    std::ofstream{file}.flush();
    std::filesystem::resize_file(file, bytes);
    CHECK(s.try_open() == TENON_CORRUPT);
    CHECK(s.store->error().starts_with(file));
    CHECK(s.store->error().find("at most 2147483647 bytes") != std::string::npos);
  }
}

}  // namespace tenon::test
