#include "server/coordinator/groups/poll_token.h"

#include <optional>

#include "flotilla/internal/v1/group_state.pb.h"
#include "server/errors/refusal.h"

namespace flotilla::groups {

std::string Encode(const PollToken& token) {
  internal::v1::PollToken message;
  message.set_number(token.number);
  message.set_stamp(token.stamp);
  message.set_claims(token.claims);
  message.set_transactional(token.transactional);
  for (const auto& [id, position] : token.offsets) {
    internal::v1::PollTokenPlace& row = *message.add_places();
    row.mutable_key()->set_topic_id(std::string(id.topic.bytes()));
    row.mutable_key()->set_partition(id.partition);
    row.set_next_offset(position.next.value());
    row.set_mark(position.mark);
    row.set_first_offset(position.first.value());
  }
  return message.SerializeAsString();
}

Result<PollToken> DecodePollToken(std::string_view bytes) {
  PollToken token;
  if (bytes.empty()) return token;
  const Status wrong =
      InvalidField("done", "is not a valid poll token; pass the last response's `token` unchanged, or nothing in the first call");
  internal::v1::PollToken message;
  if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) || message.number() == 0) return wrong;
  token.number = message.number();
  token.stamp = message.stamp();
  token.claims = message.claims();
  token.transactional = message.transactional();
  for (const internal::v1::PollTokenPlace& row : message.places()) {
    const std::optional<Uuid> topic = Uuid::FromBytes(row.key().topic_id());
    if (!topic) return wrong;
    token.offsets[{.topic = *topic, .partition = row.key().partition()}] = {
        .next = Offset{row.next_offset()}, .mark = row.mark(), .first = Offset{row.first_offset()}};
  }
  return token;
}

}  // namespace flotilla::groups
