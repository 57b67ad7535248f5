// Pages ahead of a queue. The test takes the turns of writer and helper itself.
#include "pages_ahead.h"

#include "../../../support/fault_disk.h"
#include "../../../support/store_harness.h"

#include <doctest/doctest.h>

#include <cerrno>

namespace tenon::test {
namespace {

using store_file::kPageBytes;

struct Growing {
  static constexpr std::uint64_t kFileBytes = 6'000'000;  // no multiple of a page

  /// Takes the next page, as a queue does.
  Result<> write_page() {
    const int before = system_calls();
    TENON_TRY(const store_file::MappedFile* file, files.ensure(files.base_of(end)));
    const std::uint64_t stop = std::min(end + kPageBytes, file->end());
    TENON_TRY(ahead.reserve(*file, end, stop));
    end = stop;
    slow_pages += system_calls() != before ? 1 : 0;
    return ok();
  }
  void help() {
    while (orders.serve_one(now_ns)) {
    }
  }
  void grow(int pages, std::uint64_t ns_per_page) {
    for (int i = 0; i < pages; ++i) {
      REQUIRE(write_page().has_value());
      now_ns += ns_per_page;
      help();
    }
  }
  /// How many pages can be written without the helper and without a system call.
  int pages_ready() {
    int pages = -1;
    for (const int before = slow_pages; slow_pages == before; ++pages) {
      REQUIRE(write_page().has_value());
    }
    return pages;
  }
  int system_calls() const {
    return disk.calls(FaultDisk::Call::kPopulate) + disk.calls(FaultDisk::Call::kOpen);
  }

  FaultDisk disk{};
  TempFolder root{};
  store_file::FileSet files{root / "queue", kFileBytes};
  store_file::PageOrders orders{};
  store_file::PagesAhead ahead{files, orders};
  std::uint64_t end = 0;
  std::uint64_t now_ns = 0;
  int slow_pages = 0;  ///< for which the writer made a system call
};

TEST_SUITE("store_file/pages_ahead") {
  TEST_CASE_FIXTURE(Growing, "a queue that has not filled a page gets none") {
    REQUIRE(write_page().has_value());
    CHECK_FALSE(orders.has_new());
  }

  TEST_CASE_FIXTURE(Growing, "from the third page on the writer reserves none and makes no file") {
    std::uint64_t ns_per_page = 0;
    SUBCASE("fast") {
      ns_per_page = 1'000;
    }
    SUBCASE("slow") {
      ns_per_page = 60'000'000'000;
    }
    grow(3'000, ns_per_page);
    CHECK(files.count() == 3);
    CHECK(slow_pages == 2);
  }

  TEST_CASE_FIXTURE(Growing,
                    "what is ready follows the speed, from a page to an eighth of a file") {
    grow(300, 1'000);
    const int fast = pages_ready();
    CHECK(fast >= kFileBytes / 16 / kPageBytes);
    CHECK(fast <= kFileBytes / 8 / kPageBytes);
    grow(400, 2'000'000'000);
    CHECK(pages_ready() == 1);
  }

  TEST_CASE_FIXTURE(Growing, "what is ready outlasts a helper that waits 400 ms for the disk") {
    grow(200, 50'000'000);
    CHECK(pages_ready() >= 8);
  }

  TEST_CASE_FIXTURE(Growing, "after a cancel nothing is made, and nothing counts as ready") {
    grow(10, 1'000);
    pages_ready();
    REQUIRE(orders.has_new());
    ahead.cancel();
    REQUIRE(files.remove_from(0));
    help();
    CHECK(files.empty());
    end = 0;
    CHECK(pages_ready() == 0);
  }

  TEST_CASE_FIXTURE(Growing, "a full disk is told to the writer when the ready pages are used") {
    grow(2, 60'000'000'000);
    disk.fail(FaultDisk::Call::kPopulate, ENOSPC);
    grow(1, 60'000'000'000);
    const auto refused = write_page();
    REQUIRE(refused.has_error());
    CHECK(refused.error().code == Errc::kFull);
    disk.heal();
    grow(1, 60'000'000'000);
    CHECK(pages_ready() == 1);
  }
}

}  // namespace
}  // namespace tenon::test
