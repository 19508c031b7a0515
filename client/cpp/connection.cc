#include "client/cpp/connection.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <charconv>
#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <set>

#include "client/cpp/identity.h"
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
      : identity_(method == kLoginMethod && !IsRelayed(metadata) ? nullptr : identity),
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

// The calls that use a channel. gRPC's callback queue goes away with the last channel, and must not while a call still ends.
class OpenStreams {
 public:
  void Add(const std::shared_ptr<PendingCall>& stream) {
    const std::lock_guard lock(mutex_);
    streams_[stream.get()] = stream;
  }
  void Remove(PendingCall* stream) {
    const std::lock_guard lock(mutex_);
    streams_.erase(stream);
    if (streams_.empty()) none_.notify_all();  // under the lock: whoever waits destroys this
  }
  void CancelAndWait() {
    std::vector<std::shared_ptr<PendingCall>> cancelled;
    {
      const std::lock_guard lock(mutex_);
      for (const auto& [address, stream] : streams_) {
        if (auto alive = stream.lock()) cancelled.push_back(std::move(alive));
      }
    }
    for (const auto& stream : cancelled) stream->Cancel();
    cancelled.clear();
    std::unique_lock lock(mutex_);
    none_.wait(lock, [this] { return streams_.empty(); });
  }

 private:
  std::mutex mutex_;
  std::condition_variable none_;
  std::map<PendingCall*, std::weak_ptr<PendingCall>> streams_;  // guarded by mutex_
};

// The unary calls in flight on a channel.
class OpenCalls {
 public:
  void Add(grpc::ClientContext& context) {
    const std::lock_guard lock(mutex_);
    contexts_.insert(&context);
    if (cancelled_) context.TryCancel();
  }
  void Remove(grpc::ClientContext& context) {
    const std::lock_guard lock(mutex_);
    contexts_.erase(&context);
  }
  void CancelAll() {
    const std::lock_guard lock(mutex_);
    cancelled_ = true;
    for (grpc::ClientContext* context : contexts_) context->TryCancel();
  }

 private:
  std::mutex mutex_;
  std::set<grpc::ClientContext*> contexts_;  // guarded by mutex_
  bool cancelled_ = false;                   // guarded by mutex_
};

class GrpcStream final : public Stream,
                         public grpc::ClientBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>,
                         public std::enable_shared_from_this<GrpcStream> {
 public:
  GrpcStream(std::string address, std::shared_ptr<const TlsKeys> tls, CallSecret secret, OpenStreams& open,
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

  void OnReadDone(bool ok) override {
    if (!ok) {
      {
        const std::lock_guard lock(mutex_);
        ended_ = true;
        unwritten_.clear();
      }
      RemoveHold();
      return;
    }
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
    events_->OnEnd(secret_.Ended(ErrorOf(status, context_, address_, tls_.get())));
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
  OpenStreams& open_;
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
};

struct AsyncUnaryCall final : PendingCall {
  void Cancel() override { context.TryCancel(); }
  Duration throttle_time() const override {
    const auto& trailers = context.GetServerTrailingMetadata();
    int32_t ms = 0;
    if (const auto it = trailers.find(kThrottleTrailer); it != trailers.end()) std::from_chars(it->second.begin(), it->second.end(), ms);
    return std::chrono::milliseconds(ms);
  }

  grpc::ClientContext context;
  grpc::ByteBuffer outgoing;
  grpc::ByteBuffer incoming;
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
  OpenStreams open;
  OpenCalls calls;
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

Connection::~Connection() { channel_->open.CancelAndWait(); }

Result<std::string> Connection::Call(const std::string& method, const std::string& request, Duration timeout, const Metadata& metadata,
                                     const std::function<bool()>& should_cancel) {
  constexpr auto kCancelCheckInterval = std::chrono::milliseconds(100);
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + std::chrono::duration_cast<std::chrono::system_clock::duration>(timeout));
  for (const auto& [key, value] : metadata) context.AddMetadata(key, value);
  const CallSecret secret(channel_->identity, method, metadata);
  secret.AddTo(context);
  const grpc::Slice slice(request);
  const grpc::ByteBuffer outgoing(&slice, 1);
  grpc::ByteBuffer incoming;
  grpc::Status status;
  std::mutex mutex;
  std::condition_variable answered;
  bool done = false;
  channel_->calls.Add(context);
  channel_->stub.UnaryCall(&context, method, {}, &outgoing, &incoming, [&](grpc::Status ended) {
    const std::lock_guard lock(mutex);
    status = std::move(ended);
    done = true;
    answered.notify_one();  // under the lock: the waiter owns what this is called on
  });
  {
    std::unique_lock lock(mutex);
    while (should_cancel && !answered.wait_for(lock, kCancelCheckInterval, [&] { return done; })) {
      lock.unlock();  // the callback may run on this thread
      if (should_cancel()) context.TryCancel();
      lock.lock();
    }
    answered.wait(lock, [&] { return done; });
  }
  channel_->calls.Remove(context);
  if (!status.ok()) return secret.Ended(ErrorOf(status, context, address_, channel_->tls.get()));
  return std::string(BytesOf(incoming).view());
}

std::shared_ptr<PendingCall> Connection::StartCall(const std::string& method, const std::vector<Bytes>& request, Duration timeout,
                                                   const Metadata& metadata, std::function<void(Result<Bytes>)> done) {
  auto call = std::make_shared<AsyncUnaryCall>();
  call->context.set_deadline(std::chrono::system_clock::now() + std::chrono::duration_cast<std::chrono::system_clock::duration>(timeout));
  for (const auto& [key, value] : metadata) call->context.AddMetadata(key, value);
  const CallSecret secret(channel_->identity, method, metadata);
  secret.AddTo(call->context);
  call->outgoing = BufferOf(request);
  channel_->open.Add(call);
  const auto finish = [this, call, secret, on_done = std::move(done)](const grpc::Status& status) {
    if (status.ok()) on_done(BytesOf(call->incoming));
    else on_done(secret.Ended(ErrorOf(status, call->context, address_, channel_->tls.get())));
    channel_->open.Remove(call.get());  // the connection may be destroyed from here on
  };
  channel_->stub.UnaryCall(&call->context, method, {}, &call->outgoing, &call->incoming, finish);
  return call;
}

void Connection::CancelCalls() { channel_->calls.CancelAll(); }

std::shared_ptr<Stream> Connection::Open(const std::string& method, const Metadata& metadata, std::shared_ptr<StreamEvents> events) {
  auto stream = std::make_shared<GrpcStream>(address_, channel_->tls, CallSecret(channel_->identity, method, metadata), channel_->open,
                                             std::move(events));
  stream->Start(channel_->stub, method, metadata);
  return stream;
}

}  // namespace flotilla::client
