#include "client/cpp/connection.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <atomic>
#include <charconv>
#include <deque>
#include <future>
#include <mutex>
#include <optional>

#include "client/cpp/identity.h"
#include "client/cpp/open_calls.h"
#include "client/cpp/tls.h"
#include "flotilla/v1/errors.pb.h"

namespace flotilla::client {
namespace {

constexpr char kErrorTrailer[] = "flotilla-error-bin";
constexpr char kThrottleTrailer[] = "flotilla-throttle-ms";
constexpr int kReconnectMsMin = 50;
constexpr int kReconnectMsMax = 1'000;
constexpr int kKeepaliveMs = 10'000;  // what brokers allow at the least

int Millis(Duration duration) { return static_cast<int>(std::chrono::duration_cast<std::chrono::milliseconds>(duration).count()); }

grpc::Slice SliceOf(const Bytes& bytes) {
  constexpr size_t kCopiedBytesMax = 512;  // less than what a slice of its own costs
  if (bytes.size() <= kCopiedBytesMax) return grpc::Slice(bytes.data(), bytes.size());
  auto* owner = new Bytes(bytes);
  return grpc::Slice(const_cast<char*>(bytes.data()), bytes.size(), [](void* kept) { delete static_cast<Bytes*>(kept); }, owner);
}

grpc::ByteBuffer BufferOf(const std::vector<Bytes>& pieces) {
  std::vector<grpc::Slice> slices;
  slices.reserve(pieces.size());
  for (const Bytes& piece : pieces) slices.push_back(SliceOf(piece));
  return grpc::ByteBuffer(slices.data(), slices.size());
}

Bytes BytesOf(const grpc::ByteBuffer& buffer) {
  auto slice = std::make_shared<grpc::Slice>();
  if (!buffer.DumpToSingleSlice(slice.get()).ok()) return {};
  const std::string_view view(reinterpret_cast<const char*>(slice->begin()), slice->size());
  return Bytes(std::move(slice), view);
}

Error ErrorOf(const grpc::Status& status, const grpc::ClientContext& context, const std::string& address, const TlsKeys* tls) {
  if (status.ok()) return {};
  const auto& trailers = context.GetServerTrailingMetadata();
  if (const auto it = trailers.find(kErrorTrailer); it != trailers.end()) {
    v1::Error error;
    if (error.ParseFromArray(it->second.data(), static_cast<int>(it->second.size()))) return Error::From(error);
  }
  const auto code = static_cast<ErrorCode>(status.error_code());
  const std::string where = address + ": ";
  switch (code) {
    case ErrorCode::kUnavailable:
      // gRPC has one code for both; that nothing was sent is known only when there was no connection to send it on.
      if (status.error_message().find("failed to connect") != std::string::npos ||
          status.error_message().find("DNS resolution failed") != std::string::npos) {
        if (const std::string why = TlsTrouble(status.error_message(), tls); !why.empty()) {
          return Error(code, reasons::kUnreachable, Retry::kSafe, where + why);
        }
        return Error(code, reasons::kUnreachable, Retry::kSafe,
                     where + "cannot connect (" + status.error_message() + "); is the broker running there?");
      }
      return Error(code, reasons::kConnectionLost, Retry::kIfIdempotent, where + "the connection broke (" + status.error_message() + ")");
    case ErrorCode::kDeadlineExceeded: return Error(code, reasons::kDeadlineExceeded, Retry::kIfIdempotent, where + "no answer in time");
    case ErrorCode::kUnimplemented:
      return Error(code, "UNSUPPORTED", Retry::kNever,
                   where + "no such method there; is this the client port of a broker? " + status.error_message());
    default: return Error(code, CodeName(code), Retry::kIfIdempotent, where + status.error_message());
  }
}

bool IsRelayed(const Metadata& metadata) {
  return std::any_of(metadata.begin(), metadata.end(), [](const auto& entry) { return entry.first == "flotilla-for-address"; });
}

// The secret of one call.
class CallSecret {
 public:
  // `identity` may be null. The client's own login has no secret yet. A login that a gateway relays for its client needs the gateway's.
  CallSecret(const std::shared_ptr<Identity>& identity, const std::string& method, const Metadata& metadata)
      : identity_((method == kLoginMethod && !IsRelayed(metadata)) || method == kHealthCheckMethod ? nullptr : identity),
        secret_(identity_ == nullptr ? Result<std::string>("") : identity_->Secret()) {}

  // Before the call begins. Without its secret a call would be somebody else's, so it is cancelled.
  void AddTo(grpc::ClientContext& context) const {
    if (!secret_.ok()) context.TryCancel();
    else if (identity_ != nullptr) context.AddMetadata("authorization", "Bearer " + *secret_);
  }
  Error Ended(const Error& error) const {
    if (!secret_.ok()) return secret_.error();
    return identity_ == nullptr ? error : identity_->Ended(*secret_, error);
  }

 private:
  std::shared_ptr<Identity> identity_;
  Result<std::string> secret_;
};

template <typename Call>
class WithMode : public Call {
 public:
  CallMode mode() const final { return mode_.load(std::memory_order_relaxed); }
  void set_mode(CallMode mode) final { mode_.store(mode, std::memory_order_relaxed); }

 private:
  std::atomic<CallMode> mode_ = CallMode::kOnce;
};

class GrpcStream final : public WithMode<Stream>,
                         public grpc::ClientBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>,
                         public std::enable_shared_from_this<GrpcStream> {
 public:
  GrpcStream(std::string address, std::shared_ptr<const TlsKeys> tls, CallSecret secret, OpenCalls& open,
             std::shared_ptr<StreamEvents> events)
      : address_(std::move(address)), tls_(std::move(tls)), secret_(std::move(secret)), open_(open), events_(std::move(events)) {}

  void Start(grpc::GenericStub& stub, const std::string& method, const Metadata& metadata) {
    self_ = shared_from_this();
    open_.Add(self_);
    for (const auto& [key, value] : metadata) context_.AddMetadata(key, value);
    secret_.AddTo(context_);
    stub.PrepareBidiStreamingCall(&context_, method, {}, this);
    AddHold();  // until the last read has failed: others start operations from outside
    reading_ = true;
    StartRead(&incoming_);
    StartCall();
  }

  void Write(std::vector<Bytes> pieces, bool more_follows) override {
    Enqueue({.pieces = std::move(pieces), .more_follows = more_follows});
  }
  void WriteTagged(uint64_t tag, std::vector<Bytes> pieces) override { Enqueue({.pieces = std::move(pieces), .tag = tag}); }
  void DropWrites(uint64_t tag) override {
    const std::lock_guard lock(mutex_);
    std::erase_if(unwritten_, [tag](const Unwritten& message) { return message.tag == tag; });
  }
  void CloseWrites() override { Enqueue({}); }
  void Read() override {
    {
      const std::lock_guard lock(mutex_);
      if (ended_ || reading_) return;
      reading_ = true;
      AddHold();
    }
    StartRead(&incoming_);
    RemoveHold();
  }
  void Cancel() override {
    {
      const std::lock_guard lock(mutex_);
      cancelled_ = true;
    }
    context_.TryCancel();
    Read();  // a read that fails is how the end is noticed
  }
  void Abandon(const Error& why) override {
    set_mode(CallMode::kIdle);
    {
      const std::lock_guard lock(mutex_);
      if (ended_) return;
      abandoned_ = why;
    }
    Cancel();
  }

  void OnReadDone(bool ok) override {
    if (!ok) {
      {
        const std::lock_guard lock(mutex_);
        ended_ = true;
        unwritten_.clear();
      }
      if (!abandoned_.ok()) events_->OnEnd(abandoned_);
      RemoveHold();
      return;
    }
    open_.NoteMessage();
    Bytes message = BytesOf(incoming_);
    incoming_.Clear();
    bool cancelled = false;
    {
      const std::lock_guard lock(mutex_);
      cancelled = cancelled_;
      reading_ = cancelled;
    }
    // What had come before the cancel is dropped, and read on until the end: nobody else would.
    if (cancelled) return StartRead(&incoming_);
    events_->OnMessage(std::move(message));
  }
  void OnWriteDone(bool ok) override {
    outgoing_.Clear();
    if (!ok) return;  // the end follows
    WriteNext();
    events_->OnWritten();
  }
  void OnDone(const grpc::Status& status) override {
    if (abandoned_.ok()) events_->OnEnd(secret_.Ended(ErrorOf(status, context_, address_, tls_.get())));
    events_.reset();
    // The connection may be gone once it is told.
    const std::shared_ptr<GrpcStream> self = std::move(self_);
    open_.Remove(this);
  }

 private:
  struct Unwritten {
    std::optional<std::vector<Bytes>> pieces;  // nothing: the end of the writes
    bool more_follows = false;
    uint64_t tag = 0;
  };

  void Enqueue(Unwritten message) {
    {
      const std::lock_guard lock(mutex_);
      if (ended_) return;
      unwritten_.push_back(std::move(message));
      if (std::exchange(writing_, true)) return;
    }
    WriteNext();
  }

  void WriteNext() {
    Unwritten next;
    {
      const std::lock_guard lock(mutex_);
      writing_ = !unwritten_.empty();
      if (!writing_) return;
      next = std::move(unwritten_.front());
      unwritten_.pop_front();
      AddHold();  // the call may end meanwhile
    }
    if (next.pieces) {
      outgoing_ = BufferOf(*next.pieces);
      StartWrite(&outgoing_, next.more_follows ? grpc::WriteOptions().set_buffer_hint() : grpc::WriteOptions());
    } else {
      StartWritesDone();
    }
    RemoveHold();
  }

  const std::string address_;
  const std::shared_ptr<const TlsKeys> tls_;
  const CallSecret secret_;
  OpenCalls& open_;
  std::shared_ptr<StreamEvents> events_;
  std::shared_ptr<GrpcStream> self_;  // gRPC keeps a plain pointer until OnDone
  grpc::ClientContext context_;
  grpc::ByteBuffer incoming_;
  grpc::ByteBuffer outgoing_;
  std::mutex mutex_;
  std::deque<Unwritten> unwritten_;  // guarded by mutex_
  bool writing_ = false;             // guarded by mutex_
  bool ended_ = false;      // guarded by mutex_
  bool reading_ = false;    // guarded by mutex_
  bool cancelled_ = false;  // guarded by mutex_
  Error abandoned_;  // guarded by mutex_, and constant once `ended_`
};

struct AsyncUnaryCall final : WithMode<PendingCall> {
  void Cancel() override { context.TryCancel(); }
  void Abandon(const Error& why) override {
    set_mode(CallMode::kIdle);
    Finish(why);
    Cancel();
  }
  void Finish(Result<Bytes> result) {
    std::call_once(finished, [&] { std::exchange(done, nullptr)(std::move(result)); });
  }
  Duration throttle_time() const override {
    const auto& trailers = context.GetServerTrailingMetadata();
    int32_t ms = 0;
    if (const auto it = trailers.find(kThrottleTrailer); it != trailers.end()) std::from_chars(it->second.begin(), it->second.end(), ms);
    return std::chrono::milliseconds(ms);
  }

  grpc::ClientContext context;
  grpc::ByteBuffer outgoing;
  grpc::ByteBuffer incoming;
  std::function<void(Result<Bytes>)> done;
  std::once_flag finished;
};

grpc::ChannelArguments ArgumentsFor(const ConnectionOptions& options, const TlsKeys* tls) {
  grpc::ChannelArguments arguments;
  if (tls != nullptr && !tls->server_name.empty()) {
    arguments.SetSslTargetNameOverride(tls->server_name);
  } else if (!options.authority.empty()) {
    arguments.SetString(tls != nullptr ? GRPC_SSL_TARGET_NAME_OVERRIDE_ARG : GRPC_ARG_DEFAULT_AUTHORITY, options.authority);
  }
  arguments.SetMaxReceiveMessageSize(ReceiveBytesMax(options));
  arguments.SetMaxSendMessageSize(-1);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, kReconnectMsMin);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, kReconnectMsMax);
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, Millis(options.connect_timeout));  // in fact the connect timeout
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, kKeepaliveMs);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, Millis(options.keepalive_timeout));
  arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);  // who may repeat what is known only above
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  return arguments;
}

std::shared_ptr<grpc::ChannelCredentials> CredentialsWith(const TlsKeys* tls) {
  if (tls == nullptr) return grpc::InsecureChannelCredentials();
  const tls::KeyMaterial& files = tls->files;
  return grpc::SslCredentials({.pem_root_certs = files.authorities, .pem_private_key = files.key, .pem_cert_chain = files.certificate});
}

}  // namespace

struct Connection::Channel {
  Channel(const std::string& address, const ConnectionOptions& options, std::shared_ptr<const TlsKeys> keys, std::shared_ptr<Identity> who)
      : tls(std::move(keys)),
        identity(tls == nullptr ? nullptr : std::move(who)),
        channel(grpc::CreateCustomChannel(address, CredentialsWith(tls.get()), ArgumentsFor(options, tls.get()))),
        stub(channel) {}
  const std::shared_ptr<const TlsKeys> tls;  // null: plain text
  const std::shared_ptr<Identity> identity;  // null: no secret
  std::shared_ptr<grpc::Channel> channel;
  grpc::GenericStub stub;
  const std::shared_ptr<OpenCalls> open = std::make_shared<OpenCalls>();
  std::atomic<bool> cancels_unary_calls = false;
};

namespace {

// gRPC 1.51 aborts now and then when the queue behind its callbacks is closed with the last channel and opened for another one
// soon after (a program that makes clients one after the other). A channel that leads nowhere and is never closed keeps it open.
void KeepCallbackQueueOpen() {
  // "used", although nobody does: leak checkers look for what still points to the channel.
  [[gnu::used]] static const grpc::GenericStub* const kept = [] {
    auto* stub = new grpc::GenericStub(grpc::CreateChannel("unix:/nonexistent/flotilla", grpc::InsecureChannelCredentials()));
    struct Call {
      grpc::ClientContext context;
      grpc::Slice nothing;
      grpc::ByteBuffer request{&nothing, 1};  // without a slice it is no message
      grpc::ByteBuffer response;
    };
    auto call = std::make_shared<Call>();  // fails at once; the queue exists from then on
    stub->UnaryCall(&call->context, "/nothing/Nothing", {}, &call->request, &call->response, [call](const grpc::Status&) {});
    return stub;
  }();
}

}  // namespace

Connection::Connection(std::string address, const ConnectionOptions& options, std::shared_ptr<const TlsKeys> tls,
                       std::shared_ptr<Identity> identity)
    : address_((KeepCallbackQueueOpen(), std::move(address))),
      channel_(std::make_unique<Channel>(address_, options, std::move(tls), std::move(identity))) {}

// gRPC's callback queue goes away with the last channel, and must not while a call still ends.
Connection::~Connection() {
  for (const std::shared_ptr<PendingCall>& call : channel_->open->All()) call->Cancel();
  channel_->open->WaitUntilEmpty();
}

const std::shared_ptr<OpenCalls>& Connection::open_calls() const { return channel_->open; }

Result<std::string> Connection::Call(const std::string& method, const std::string& request, Duration timeout, const Metadata& metadata,
                                     const std::function<bool()>& should_cancel, CallMode mode) {
  constexpr auto kCancelCheckInterval = std::chrono::milliseconds(100);
  const auto promise = std::make_shared<std::promise<Result<Bytes>>>();
  std::future<Result<Bytes>> response = promise->get_future();
  const auto call = StartCall(method, {Bytes(std::string(request))}, timeout, metadata, [promise](Result<Bytes> result) { promise->set_value(std::move(result)); });
  call->set_mode(mode);
  while (should_cancel && response.wait_for(kCancelCheckInterval) != std::future_status::ready) {
    if (should_cancel()) call->Cancel();
  }
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Bytes bytes, response.get());
  return std::string(bytes.view());
}

std::shared_ptr<PendingCall> Connection::StartCall(const std::string& method, const std::vector<Bytes>& request, Duration timeout,
                                                   const Metadata& metadata, std::function<void(Result<Bytes>)> done) {
  auto call = std::make_shared<AsyncUnaryCall>();
  call->context.set_deadline(std::chrono::system_clock::now() + std::chrono::duration_cast<std::chrono::system_clock::duration>(timeout));
  for (const auto& [key, value] : metadata) call->context.AddMetadata(key, value);
  const CallSecret secret(channel_->identity, method, metadata);
  secret.AddTo(call->context);
  call->outgoing = BufferOf(request);
  call->done = std::move(done);
  channel_->open->Add(call);
  if (channel_->cancels_unary_calls) call->Cancel();
  const auto finish = [this, call, secret](const grpc::Status& status) {
    if (status.ok()) {
      channel_->open->NoteMessage();
      call->Finish(BytesOf(call->incoming));
    } else {
      call->Finish(secret.Ended(ErrorOf(status, call->context, address_, channel_->tls.get())));
    }
    channel_->open->Remove(call.get());  // the connection may be destroyed from here on
  };
  channel_->stub.UnaryCall(&call->context, method, {}, &call->outgoing, &call->incoming, finish);
  return call;
}

void Connection::CancelCalls() {
  channel_->cancels_unary_calls = true;
  for (const std::shared_ptr<PendingCall>& call : channel_->open->All()) {
    if (dynamic_cast<AsyncUnaryCall*>(call.get()) != nullptr) call->Cancel();
  }
}

std::shared_ptr<Stream> Connection::Open(const std::string& method, const Metadata& metadata, std::shared_ptr<StreamEvents> events) {
  auto stream = std::make_shared<GrpcStream>(address_, channel_->tls, CallSecret(channel_->identity, method, metadata), *channel_->open,
                                             std::move(events));
  stream->Start(channel_->stub, method, metadata);
  return stream;
}

}  // namespace flotilla::client
