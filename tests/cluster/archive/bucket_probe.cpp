// bucket_probe KEY=VALUE...: opens an archive's bucket and runs the commands of its input, for s3.py.
// The opening and each command print one line: "ok ..." or the error's name and reason.
#include "tenon/archive/bucket.h"
#include "tenon/base/file.h"

#include <future>
#include <iostream>
#include <map>
#include <sstream>

namespace {

tenon::Result<std::string> run(tenon::archive::Bucket& bucket, const std::string& line) {
  std::string verb;
  std::string name;
  std::string file;
  std::uint64_t at = 0;
  std::uint64_t bytes = 0;
  std::istringstream(line) >> verb >> name >> file >> at >> bytes;
  std::ostringstream out;
  if (verb == "put") {
    TENON_TRY(const auto content, tenon::read_whole_file(file));
    TENON_TRY(bucket.put(name, content));
  } else if (verb == "get") {
    TENON_TRY(const auto content, bucket.get(name, at, bytes));
    TENON_TRY(tenon::replace_file(file, content, {}));
  } else if (verb == "list") {
    TENON_TRY(const auto objects, bucket.list(name));
    for (const auto& one : objects) {
      out << ' ' << one.name << ':' << one.bytes << ':' << one.modified_ms;
    }
  } else {
    TENON_TRY(bucket.remove(name));
  }
  return out.str();
}

void print(const tenon::Result<std::string>& outcome) {
  if (outcome) {
    std::cout << "ok" << outcome.value() << std::endl;
  } else {
    std::cout << tenon::to_string(outcome.error().code) << ' ' << outcome.error().detail
              << std::endl;
  }
}

}  // namespace

int main(int argc, char** argv) {
  std::map<std::string, std::string> given;
  for (int i = 1; i < argc; ++i) {
    const std::string pair = argv[i];
    given[pair.substr(0, pair.find('='))] = pair.substr(pair.find('=') + 1);
  }
  const auto bucket = tenon::archive::open_bucket({given["location"],
                                                   given["endpoint"],
                                                   given["region"],
                                                   given["access_key"],
                                                   given["secret_key"],
                                                   given["credentials"],
                                                   given.contains("path_style")});
  if (!bucket) {
    print(bucket.error());
    return 0;
  }
  print(std::string());
  std::cin.tie(nullptr);
  std::future<void> running;
  for (std::string line; std::getline(std::cin, line);) {
    if (line == "cancel") {
      bucket.value()->cancel();
    } else {
      running =
          std::async(std::launch::async, [&bucket, line] { print(run(*bucket.value(), line)); });
    }
  }
}
