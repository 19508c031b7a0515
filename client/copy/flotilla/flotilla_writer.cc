#include "client/copy/flotilla/flotilla_writer.h"

#include <deque>
#include <limits>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/copy/flotilla/copy_requests.h"
#include "client/copy/flotilla/flotilla_calls.h"
#include "client/copy/flotilla/node_calls.h"
#include "flotilla/v1/produce.pb.h"

namespace flotilla::copy {
namespace {

constexpr Duration kWriterEndOffsetTimeout = std::chrono::seconds(10);

// OUT_OF_ORDER: an earlier append of the cursor has failed.
bool NeedsResync(const Error& error) {
  return error.retry() != client::Retry::kNever || error.reason() == "OFFSET_MISMATCH" || error.reason() == client::reasons::kOutOfOrder;
}

class FlotillaWriter final : public Writer {
 public:
  explicit FlotillaWriter(client::Client& client) : client_(client), calls_(client) {}

  void Open(CursorId id, const WriteTo& to) override { cursors_[id] = {.to = to}; }

  void Close(CursorId id) override {
    const auto cursor = cursors_.find(id);
    if (cursor == cursors_.end()) return;
    if (const auto stream = streams_.find(cursor->second.stream); stream != streams_.end() && cursor->second.in_flight > 0) {
      calls_.DropWrites(stream->first, id);
      std::erase_if(stream->second.in_flight, [id](const auto& entry) { return entry.second.cursor == id; });
    }
    cursors_.erase(cursor);
  }

  void EndOffset(CursorId id) override { to_locate_.push_back(id); }

  void Write(CursorId id, Chunk chunk) override {
    const auto cursor = cursors_.find(id);
    if (cursor == cursors_.end()) return;
    cursor->second.queued.push_back(std::move(chunk));
    SendQueued(id);
  }

  std::vector<WriteEvent> Poll(Duration timeout) override {
    RequestEndOffsets();
    for (const Arrival& arrival : calls_.Poll(std::numeric_limits<size_t>::max(), events_.empty() ? timeout : Duration::zero())) {
      if (lookups_.contains(arrival.call)) OnEndOffsets(arrival);
      else if (streams_.contains(arrival.call)) OnStreamArrival(arrival);
    }
    return std::exchange(events_, {});
  }

 private:
  struct Cursor {
    WriteTo to;
    CallId stream = 0;     // of its requests in flight
    size_t in_flight = 0;  // requests
    std::deque<Chunk> queued = {};
  };
  struct SentRequest {
    CursorId cursor = 0;
    int item_count = 0;
    std::optional<int64_t> chunk_end_offset = {};  // in the last request of a chunk
  };
  struct NodeStream {
    std::string address;
    std::map<int64_t, SentRequest> in_flight = {};  // by correlation id
  };

  // --- End offsets

  void RequestEndOffsets() {
    std::map<std::string, std::vector<CursorId>> by_address;
    for (const CursorId id : std::exchange(to_locate_, {})) {
      const auto cursor = cursors_.find(id);
      if (cursor != cursors_.end()) by_address[calls_.AddressFor(cursor->second.to.topic.name, cursor->second.to.partition)].push_back(id);
    }
    for (const auto& [address, ids] : by_address) {
      for (size_t next = 0; next < ids.size();) {
        v1::ListOffsetsRequest request;
        std::vector<CursorId> asked;
        for (; next < ids.size() && request.items_size() < kItemsPerRequestMax; ++next) {
          const WriteTo& to = cursors_.at(ids[next]).to;
          v1::ListOffsetsItem& item = *request.add_items();
          *item.mutable_topic() = TopicRefOf(to.topic);
          item.set_partition(to.partition);
          item.mutable_position()->set_point(v1::START_POINT_LATEST);
          asked.push_back(ids[next]);
        }
        lookups_[calls_.Call(address, PathOf<v1::ListOffsetsRequest>(), request.SerializeAsString(), kWriterEndOffsetTimeout)] =
            std::move(asked);
      }
    }
  }

  void OnEndOffsets(const Arrival& arrival) {
    const std::vector<CursorId> asked = std::move(lookups_.extract(arrival.call).mapped());
    v1::ListOffsetsResponse response;
    const bool valid = arrival.message && response.ParseFromArray(arrival.message->data(), static_cast<int>(arrival.message->size())) &&
                       response.results_size() == std::ssize(asked);
    if (!valid) {
      for (const CursorId id : asked) Fail(id, arrival.message ? MalformedResponseError(PathOf<v1::ListOffsetsRequest>()) : arrival.error);
      return;
    }
    for (const v1::LeaderHint& hint : response.leaders()) client_.view().Learn(hint);
    for (size_t i = 0; i < asked.size(); ++i) {
      const v1::ListOffsetsResult& result = response.results(static_cast<int>(i));
      if (result.has_error()) Fail(asked[i], Error::From(result.error()));
      else if (cursors_.contains(asked[i])) events_.push_back({.cursor = asked[i], .end_offset = result.offsets().high_watermark()});
    }
  }

  // --- Appends

  void SendQueued(CursorId id) {
    Cursor& cursor = cursors_.at(id);
    if (cursor.queued.empty()) return;
    const std::string address = calls_.AddressFor(cursor.to.topic.name, cursor.to.partition);
    // Only one stream keeps the order, so a cursor moves to a new leader once its requests have their responses.
    if (cursor.in_flight > 0 && streams_.at(cursor.stream).address != address) return;
    cursor.stream = StreamTo(address);
    NodeStream& stream = streams_.at(cursor.stream);
    for (const Chunk& chunk : std::exchange(cursor.queued, {})) {
      Result<std::vector<CopyRequest>> requests = EncodeCopyRequests(cursor.to, chunk, next_correlation_id_);
      if (!requests.ok()) {
        events_.push_back({.cursor = id, .error = requests.error()});
        return Close(id);
      }
      next_correlation_id_ += std::ssize(*requests);
      for (CopyRequest& request : *requests) {
        SentRequest& sent = stream.in_flight[request.correlation_id];
        sent = {.cursor = id, .item_count = request.item_count};
        if (request.end_offset == chunk.end_offset) sent.chunk_end_offset = chunk.end_offset;
        ++cursor.in_flight;
        calls_.Write(cursor.stream, id, std::move(request.pieces));
      }
    }
  }

  CallId StreamTo(const std::string& address) {
    for (const auto& [call, stream] : streams_) {
      if (stream.address == address) return call;
    }
    const CallId opened = calls_.OpenStream(address, PathOf<v1::ProduceStreamRequest>(), std::nullopt);
    streams_[opened] = {.address = address};
    return opened;
  }

  void OnStreamArrival(const Arrival& arrival) {
    if (!arrival.message) return FailStream(arrival.call, arrival.error);
    v1::ProduceStreamResponse response;
    if (!response.ParseFromArray(arrival.message->data(), static_cast<int>(arrival.message->size()))) {
      return FailStream(arrival.call, MalformedResponseError(PathOf<v1::ProduceStreamRequest>()));
    }
    NodeStream& stream = streams_.at(arrival.call);
    OnResponse(stream, response);
    for (const v1::ProduceStreamResponse& more : response.more()) OnResponse(stream, more);
  }

  void OnResponse(NodeStream& stream, const v1::ProduceStreamResponse& response) {
    if (response.has_heartbeat()) return;
    for (const v1::LeaderHint& hint : response.response().leaders()) client_.view().Learn(hint);
    const auto found = stream.in_flight.find(response.correlation_id());
    if (found == stream.in_flight.end()) return;  // its cursor is closed
    const SentRequest request = found->second;
    if (const Error error = ErrorOfResponse(response, request.item_count); !error.ok()) return Fail(request.cursor, error);
    stream.in_flight.erase(found);
    --cursors_.at(request.cursor).in_flight;
    if (request.chunk_end_offset) events_.push_back({.cursor = request.cursor, .end_offset = *request.chunk_end_offset});
    SendQueued(request.cursor);
  }

  static Error ErrorOfResponse(const v1::ProduceStreamResponse& response, int item_count) {
    if (response.has_error()) return Error::From(response.error());
    for (const v1::ProduceResult& result : response.response().results()) {
      if (result.has_error()) return Error::From(result.error());
    }
    return response.response().results_size() == item_count ? Error() : MalformedResponseError(PathOf<v1::ProduceStreamRequest>());
  }

  // --- Failures

  void FailStream(CallId call, const Error& error) {
    std::set<CursorId> affected;
    for (const auto& [correlation_id, request] : streams_.at(call).in_flight) affected.insert(request.cursor);
    streams_.erase(call);
    calls_.Cancel(call);
    for (const CursorId id : affected) Fail(id, error);
  }

  void Fail(CursorId id, const Error& error) {
    if (!cursors_.contains(id)) return;
    events_.push_back({.cursor = id, .error = error, .resync = NeedsResync(error)});
    Close(id);
  }

  client::Client& client_;
  NodeCalls calls_;
  std::map<CursorId, Cursor> cursors_;
  std::map<CallId, NodeStream> streams_;
  std::vector<CursorId> to_locate_;
  std::map<CallId, std::vector<CursorId>> lookups_;
  int64_t next_correlation_id_ = 1;
  std::vector<WriteEvent> events_;
};

}  // namespace

std::unique_ptr<Writer> NewFlotillaWriter(client::Client& client) { return std::make_unique<FlotillaWriter>(client); }

}  // namespace flotilla::copy
