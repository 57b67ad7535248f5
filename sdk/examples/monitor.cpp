// Events, the log, and statistics for Prometheus: monitor (name servers from NAMESRV_ADDR)
#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <sstream>
#include <string>
#include <thread>

#include <netinet/in.h>
#include <sys/socket.h>
#include <tenon/sdk.h>
#include <unistd.h>

using namespace std::chrono_literals;

namespace {

std::string prometheus_text(const tenon::Statistics& now) {
  std::ostringstream out;
  out << "# TYPE app_send_seconds histogram\n";
  for (const auto& p : now.producers) {
    const std::string group = "{group=\"" + p.group + '"';
    for (std::size_t i = 0; i < tenon::kLatencyBounds.size(); ++i) {
      const std::chrono::duration<double> bound = tenon::kLatencyBounds[i];
      out << "app_send_seconds_bucket" << group << ",le=\"" << bound.count() << "\"} "
          << p.latency_at_most[i] << '\n';
    }
    const std::chrono::duration<double> sum = p.latency_sum;
    out << "app_send_seconds_bucket" << group << ",le=\"+Inf\"} " << p.messages << '\n'
        << "app_send_seconds_sum" << group << "} " << std::to_string(sum.count()) << '\n'
        << "app_send_seconds_count" << group << "} " << p.messages << '\n';
  }
  out << "# TYPE app_send_errors_total counter\n";
  for (const auto& p : now.producers) {
    out << "app_send_errors_total{group=\"" << p.group << "\"} " << p.errors << '\n';
  }
  out << "# TYPE app_lag_messages gauge\n";
  for (const auto& q : now.queues) {
    if (q.lag) {  // an unknown lag is left out
      out << "app_lag_messages{group=\"" << q.group << "\",topic=\"" << q.queue.topic
          << "\",broker=\"" << q.queue.broker << "\",queue=\"" << q.queue.id << "\"} " << *q.lag
          << '\n';
    }
  }
  out << "# TYPE app_server_up gauge\n";
  for (const auto& s : now.servers) {
    out << "app_server_up{address=\"" << s.address << "\"} " << s.reachable << '\n';
  }
  return out.str();
}

/// Stands for the application's HTTP server: responds to one request.
void serve_one(int listener, tenon::Client& client) {
  const int connection = ::accept(listener, nullptr, nullptr);
  std::array<char, 4096> request{};
  if (::recv(connection, request.data(), request.size(), 0) > 0) {
    const std::string response =
        "HTTP/1.0 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\n\r\n" +
        prometheus_text(client.statistics());
    ::send(connection, response.data(), response.size(), MSG_NOSIGNAL);
  }
  ::close(connection);
}

/// Stands for Prometheus: one scrape, over a free port of this host.
std::string scrape(tenon::Client& client) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  auto* const at = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof address;
  const int listener = ::socket(AF_INET, SOCK_STREAM, 0);
  const int scraper = ::socket(AF_INET, SOCK_STREAM, 0);
  std::string page;
  if (::bind(listener, at, size) == 0 && ::listen(listener, 1) == 0 &&
      ::getsockname(listener, at, &size) == 0 && ::connect(scraper, at, size) == 0) {
    const std::jthread server(serve_one, listener, std::ref(client));
    const std::string request = "GET /metrics HTTP/1.0\r\n\r\n";
    ::send(scraper, request.data(), request.size(), MSG_NOSIGNAL);
    std::array<char, 4096> part{};
    for (ssize_t n = 0; (n = ::recv(scraper, part.data(), part.size(), 0)) > 0;) {
      page.append(part.data(), static_cast<std::size_t>(n));
    }
  }
  ::close(scraper);
  ::close(listener);
  return page;
}

}  // namespace

int main() {
  tenon::set_log_callback([](tenon::LogLevel level, std::string_view text) {
    if (level >= tenon::LogLevel::kWarn) {
      std::fprintf(stderr, "%s\n", std::string(text).c_str());
    }
  });
  auto client = tenon::Client::connect().value();
  // [events]
  client.on_event([](const tenon::Event& event) {
    const bool alarm = event.kind == tenon::EventKind::kAccessDenied ||
                       event.kind == tenon::EventKind::kMessageGivenUp;
    std::printf("%s: %s\n", alarm ? "alarm" : "note", event.text().c_str());
  });
  // [/events]
  client.statistics();  // from now on sends are counted

  auto consumer = tenon::PullConsumer::open(
      client, {.group = "audit", .subscriptions = {{"Orders", {}}}, .start = tenon::FromEnd{}});
  if (!consumer) {
    std::fprintf(stderr, "%s\n", consumer.error().text().c_str());
    return 1;
  }
  auto producer = tenon::Producer::open(client, {.group = "orders"}).value();
  for (int i = 0; i < 3; ++i) {
    if (!producer.send({.topic = "Orders", .body = "order"}, {.sharding_key = "o-17"})) {
      return 1;
    }
  }
  const auto lags = [](const tenon::QueueStatistics& q) { return q.lag >= 3; };
  for (int i = 0; i < 300 && std::ranges::none_of(client.statistics().queues, lags); ++i) {
    std::this_thread::sleep_for(100ms);
  }
  const std::string page = scrape(client);
  std::printf("%s", page.c_str());
  const auto has = [&](const char* text) { return page.find(text) != std::string::npos; };
  return has("app_send_seconds_count{group=\"orders\"} 3\n") &&
                 has("app_lag_messages{group=\"audit\",topic=\"Orders\"")
             ? 0
             : 1;
}
