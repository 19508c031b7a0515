package flotilla

import (
	"context"
	"strconv"
	"time"
	"unicode/utf8"

	"flotilla.internal/flotilla/flotillav1"
)

// What fits into a request uncompressed.
const recordBytesMax = 8<<20 - 1024

// A topic's limits. A broker rejects a whole batch for one invalid record, so Producer rejects that record up front.
type recordLimits struct {
	topic   string
	bytes   int64
	aheadMs int64 // that a record's time may be ahead of the clock
	keyed   bool
}

func (c *Client) recordLimits(ctx context.Context, topic *flotillav1.TopicRef) (recordLimits, error) {
	limits := recordLimits{topic: topic.Name, bytes: recordBytesMax, aheadMs: time.Hour.Milliseconds()}
	config, err := c.Admin.GetConfig(ctx, &flotillav1.GetConfigRequest{
		Resource: &flotillav1.ConfigResource{Resource: &flotillav1.ConfigResource_Topic{Topic: topic}}})
	if ReasonOf(err) == flotillav1.ErrorReason_ERROR_REASON_PERMISSION_DENIED {
		return limits, nil // a writer need not be allowed to read settings
	}
	if err != nil {
		return limits, err
	}
	for _, entry := range config.Entries {
		number, notNumber := strconv.ParseInt(entry.Value, 10, 64)
		switch {
		case entry.Name == "cleanup":
			limits.keyed = entry.Value == "compact"
		case entry.Name == "record_bytes_max" && notNumber == nil:
			limits.bytes = min(number, recordBytesMax)
		case entry.Name == "timestamp_ahead_ms_max" && notNumber == nil:
			limits.aheadMs = number
		}
	}
	return limits, nil
}

func (l *recordLimits) check(record *flotillav1.Record, bytes int) error {
	if int64(bytes) > l.bytes {
		return newError(flotillav1.ErrorReason_ERROR_REASON_RECORD_TOO_LARGE,
			"a record has %d bytes; topic %q takes at most %d", bytes, l.topic, l.bytes)
	}
	if l.keyed && record.Key == nil {
		return newError(flotillav1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT,
			"a record has no key; topic %q is compacted and needs one", l.topic)
	}
	if ahead := record.GetTimestampMs() - time.Now().UnixMilli(); ahead > l.aheadMs || record.GetTimestampMs() < 0 {
		return newError(flotillav1.ErrorReason_ERROR_REASON_TIMESTAMP_OUT_OF_RANGE,
			"the time of a record is %v; topic %q takes times from 1970 to %v from now",
			time.UnixMilli(record.GetTimestampMs()).UTC(), l.topic, time.Duration(l.aheadMs)*time.Millisecond)
	}
	if len(record.Headers) > 1000 {
		return newError(flotillav1.ErrorReason_ERROR_REASON_LIMIT_EXCEEDED, "a record has %d headers; the limit is 1000", len(record.Headers))
	}
	for _, header := range record.Headers {
		if !utf8.ValidString(header.Key) {
			return newError(flotillav1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the name of a header, %q, is not UTF-8", header.Key)
		}
	}
	return nil
}
