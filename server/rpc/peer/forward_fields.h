// What the codecs of forwarded requests and of their answers share. Private to forward_*_codec.cc.
//
// Each message has a PutFields and a ReadFields, with the numbers and the order of forward.proto. The templates here find
// them by argument-dependent lookup in the namespace of WireWriter and WireReader, which is why the codecs declare them in
// an inline unnamed namespace.
#pragma once

#include <cstdint>
#include <string>

#include "server/broker/forward.h"
#include "server/partition/codec.h"
#include "server/rpc/peer_codec.h"
#include "server/rpc/wire_reader.h"
#include "server/rpc/wire_writer.h"

namespace flotilla::rpc::forward_fields {

// Wraps a value for WireWriter and WireReader, since another codec may encode the same type differently.
template <typename T>
struct Wire {
  T& value;
};
template <typename Out, typename T>
void Put(Out& out, const Wire<T>& wire) {
  PutFields(out, wire.value);
}
template <typename T>
void Read(WireReader& in, Wire<T>* wire) {
  ReadFields(in, &wire->value);
}
template <typename Out, typename T>
void PutMessage(Out& out, uint32_t field, const T& value) {
  out.Message(field, Wire<const T>{value});
}
template <typename T>
void ReadMessage(WireReader& in, T* value) {
  Wire<T> wire{*value};
  in.Message(&wire);
}
template <typename T>
EncodedMessage Encode(const T& value) {
  const Wire<const T> wire{value};
  WireWriter out(WireSize::Of(wire));
  Put(out, wire);
  return out.Finish();
}

inline Status CheckSize(const char* what, size_t bytes) {
  if (bytes <= limits::kPeerMessageBytesMax) return {};
  return Status(Reason::kCorruptMessage, std::string(what) + " of " + std::to_string(bytes) + " bytes; the limit is " +
                                             std::to_string(limits::kPeerMessageBytesMax));
}

// --- The fields that a produced batch and a stored batch have in common

template <typename Out>
void PutProducer(Out& out, const partition::ProducerBatch& producer) {
  out.Varint(11, producer.producer_id);
  out.Varint(12, producer.epoch);
  out.Varint(13, producer.base_sequence);
  out.Varint(14, static_cast<uint64_t>(producer.scope));
}
template <typename Out>
void PutRecords(Out& out, partition::Codec codec, const Bytes& records) {
  out.Payload(codec == partition::Codec::kNone ? 15 : 16, records);
}

// False: not one of its fields.
inline bool ReadProducerField(WireReader& in, partition::ProducerBatch* producer, uint64_t* scope) {
  switch (in.field()) {
    case 11: producer->producer_id = in.Varint(); return true;
    case 12: producer->epoch = in.Varint32(); return true;
    case 13: producer->base_sequence = in.Varint(); return true;
    case 14: *scope = in.Varint(); return true;
    default: return false;
  }
}
inline void TakeScope(WireReader& in, uint64_t scope, partition::ProducerBatch* producer) {
  if (scope > static_cast<uint64_t>(partition::SequenceScope::kTopic) || (scope == 0) != (producer->producer_id == 0)) {
    return in.Fail("a sequence scope of " + std::to_string(scope) + " with producer id " + std::to_string(producer->producer_id));
  }
  producer->scope = static_cast<partition::SequenceScope>(scope);
}

}  // namespace flotilla::rpc::forward_fields
