// One Kafka connection: reads requests, runs their handlers, and writes the responses in request order. Event loop thread only.
//
// A request starts when all earlier responses are written, so a slow reader holds at most one large response. Produce is the exception:
// it starts as soon as the Produce request before it has called Context::AllowNextProduce.
//
// The session reads ahead, and so notices when the client has gone. It then cancels all requests except Produce and OffsetCommit,
// which a client may send just before it closes.
#pragma once

#include <cstddef>
#include <functional>
#include <list>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>

#include "client/gateway/kafka/dispatch_table.h"
#include "client/gateway/net/socket.h"

namespace flotilla::gateway::kafka {

class Session {
 public:
  // The arguments outlive the session.
  Session(ListenerState& listener, const DispatchTable& table, Socket& socket);

  // Serves the connection until it ends. After `stop`, those two requests that have started are still answered. At most once.
  Task<void> Run(std::stop_token stop);

 private:
  struct Frame {
    Bytes bytes;  // without the size prefix
    MemoryBudget::Reservation memory;
  };
  struct InFlight {
    explicit InFlight(EventLoop& loop) : turn(loop) {}
    Condition turn;
    bool allows_next = false;
    bool handled = false;
  };
  using Slot = std::list<InFlight>::iterator;
  struct StopAccepting {
    void operator()() const { session->StopAcceptingRequests(); }
    Session* session;
  };

  Task<void> AuthenticateCertificate();
  bool MustAuthenticate() const;

  // Nothing: the connection is not read any further.
  Task<std::optional<Frame>> ReadFrame();
  Task<std::optional<size_t>> ReadSize();
  bool AcceptSize(size_t size);
  Task<IoStatus> ReadBody(std::span<char> unfilled, bool budgeted);

  Task<void> Process(Frame frame);
  Task<void> Handle(const wire::RequestFrame& request, Slot slot, Reply& reply);
  Task<void> Respond(Reply& reply, bool more_follows);
  Status Admit(wire::ApiKey key);
  bool MayStart(Slot slot, bool is_produce);
  std::function<void()> AllowNextCallback(Slot slot, bool is_produce);

  void ScheduleSessionEnd();
  void StopAcceptingRequests();
  void Abort();
  void ReportError(std::string_view client_id, const std::string& reason);

  ListenerState& listener_;
  EventLoop& loop_;
  const DispatchTable& table_;
  RequestMetrics& metrics_;
  Socket& socket_;
  ConnectionState connection_;
  const MonotonicTime authentication_deadline_;
  MonotonicTime last_active_;
  std::optional<Timer> session_timer_;

  std::list<InFlight> in_flight_;  // in request order
  size_t in_flight_bytes_ = 0;
  wire::Buffers unwritten_;  // responses that are written together with the next one
  Condition request_ended_;

  std::stop_source reading_;   // stops reading, and cancels requests other than Produce and OffsetCommit
  std::stop_source draining_;  // cancels those, and writes
  bool accepting_ = true;      // false: no further handler starts
  bool writable_ = true;       // false: a response was dropped, so no later one may be written
};

}  // namespace flotilla::gateway::kafka
