package flotilla

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	// A self-fetching member asks the coordinator for changes at this interval.
	joinInterval = time.Second
	// After a fetch without records in which some partitions failed.
	partitionBackoff = 100 * time.Millisecond
)

// A partition of a self-fetching member. Each offset is that of the next record.
type assigned struct {
	name  TopicPartition
	topic *flotillav1.TopicRef
	epoch int64

	position  int64 // to fetch
	returned  int64 // to return
	processed int64
	committed int64

	paused      bool
	sought      bool // and no record was returned since, so the position is not to be committed
	announced   bool // by OnAssigned
	revoked     bool
	readSinceMs int64
}

func (p *assigned) uncommitted() bool { return p.returned > p.committed }

func (m *member) takeFetched(ctx context.Context, limit int, deadline time.Time) ([]Record, error) {
	s := m.session
	if len(m.partitions) == 0 || m.expired() || time.Since(m.joinedAt) >= joinInterval {
		if err := m.rebalance(ctx, deadline); err != nil || m.session != s || m.joinedAt.IsZero() {
			return nil, err
		}
	}
	if len(m.buffer) == 0 && len(m.partitions) > 0 {
		if err := m.autoCommit(ctx, callPolicy{once: true}); err != nil || m.joinedAt.IsZero() {
			return nil, err
		}
		if err := m.fetch(ctx, waitBefore(deadline, fetchWaitMax)); err != nil || m.session != s {
			return nil, err
		}
	}
	records := m.buffer.take(limit)
	for i, record := range records {
		if i+1 == len(records) || records[i+1].TopicPartition() != record.TopicPartition() {
			p := m.partitions[record.TopicPartition()]
			p.returned, p.sought = record.Offset+1, false
			m.unprocessed = append(m.unprocessed, p)
		}
	}
	return records, nil
}

func (m *member) seek(p *assigned, offset int64) {
	m.buffer.drop(p.name, offset)
	// Records that will be returned again are not to be committed before that.
	p.returned, p.processed = min(p.returned, offset), min(p.processed, offset)
	p.position, p.sought, p.readSinceMs = offset, true, 0
}

// --- Joining

// Makes sure that the member knows its partitions, for a call that names one.
func (m *member) needAssignment(ctx context.Context) error {
	if m.session == nil && m.poller.isStopped() {
		return ErrClosed
	}
	m.beginSession()
	if m.selfFetching && m.responses.Load() > 0 {
		return nil
	}
	return m.switchToSelfFetching(ctx)
}

// Joins under the same member id, and carries over how far the last response to Poll has got.
func (m *member) switchToSelfFetching(ctx context.Context) error {
	if m.interrupted { // the last Poll may not have committed
		if err := m.pollPaused(ctx); err != nil {
			return err
		}
	}
	returned := m.polled[:m.returned()]
	response, err := m.client.Groups.JoinGroup(ctx, m.joinRequest(m.heldForPolled(ctx, returned), 0))
	if err != nil {
		return err
	}
	m.selfFetching, m.buffer = true, nil
	m.applyAssignment(response)
	m.joinedAt = time.Time{} // the next take runs the callbacks, and handles revocations
	for i, record := range returned {
		p := m.partitions[record.TopicPartition()]
		if p == nil {
			m.fenced = errFenced(record.TopicPartition())
			continue
		}
		p.returned = max(p.returned, record.Offset+1)
		p.position = p.returned
		if i < m.processed {
			p.processed = p.returned
		} else if !slices.Contains(m.unprocessed, p) {
			m.unprocessed = append(m.unprocessed, p)
		}
	}
	m.polled, m.processed = nil, 0
	return nil
}

// JoinGroup hands over at once a partition that another member is to get, unless it is named as held. That would be
// before its records are committed. Poll gives neither the topic id nor the epoch, but any epoch keeps a partition.
func (m *member) heldForPolled(ctx context.Context, records []Record) (held []*flotillav1.HeldPartition) {
	topics := map[string]*flotillav1.TopicRef{}
	for i, record := range records {
		if i > 0 && records[i-1].TopicPartition() == record.TopicPartition() {
			continue
		}
		if _, asked := topics[record.Topic]; !asked {
			topic, _ := m.client.describeTopic(ctx, record.Topic) // without it, some records may be delivered again
			topics[record.Topic] = topic.GetTopic()
		}
		if topic := topics[record.Topic]; topic != nil {
			held = append(held, &flotillav1.HeldPartition{Topic: topic, Partition: record.Partition, Epoch: 1})
		}
	}
	return held
}

func (m *member) joinRequest(held []*flotillav1.HeldPartition, wait time.Duration) *flotillav1.JoinGroupRequest {
	return &flotillav1.JoinGroupRequest{
		Group:     m.group,
		Topics:    m.topics,
		Member:    m.id,
		Instance:  m.options.Instance,
		SessionMs: *milliseconds(m.options.Session),
		Start:     m.options.Start.position,
		MaxWaitMs: milliseconds(wait),
		Held:      held,
		Rack:      string(m.client.nodes.rack),
	}
}

// Asks for the assignment, and runs the callbacks. If it leaves joinedAt zero, it is due again before any record.
func (m *member) rebalance(ctx context.Context, deadline time.Time) error {
	s := m.session
	s.joinedAt = time.Time{}
	response, err := m.commitAndJoin(ctx, deadline)
	if err != nil {
		return err
	}
	m.applyAssignment(response)
	m.handleNotices(response.Notices)
	if err := m.reportLost(ctx, s); err != nil {
		return err
	}
	if revoked := m.partitionsWhere(func(p *assigned) bool { return p.revoked }); len(revoked) > 0 {
		// The next JoinGroup, without these partitions, releases them.
		return m.revoke(ctx, revoked)
	}
	fresh := m.partitionsWhere(func(p *assigned) bool { return !p.announced })
	for _, p := range fresh {
		p.announced = true
	}
	s.joinedAt = time.Now()
	return m.callBack(ctx, m.options.OnAssigned, namesOf(fresh))
}

// A member without partitions waits for some.
func (m *member) commitAndJoin(ctx context.Context, deadline time.Time) (*flotillav1.JoinGroupResponse, error) {
	wait := time.Duration(0)
	if len(m.partitions) == 0 {
		wait = waitBefore(deadline, joinInterval)
	}
	defer m.poller.waits.watchCall(wait).Stop()
	if err := m.autoCommit(ctx, callPolicy{once: true}); err != nil {
		return nil, err
	}
	var held []*flotillav1.HeldPartition
	for _, p := range m.partitions {
		held = append(held, &flotillav1.HeldPartition{Topic: p.topic, Partition: p.name.Partition, Epoch: p.epoch})
	}
	return m.client.Groups.JoinGroup(ctx, m.joinRequest(held, wait), callPolicy{once: true})
}

func (m *member) applyAssignment(response *flotillav1.JoinGroupResponse) {
	m.responses.Add(1)
	owned := map[TopicPartition]*flotillav1.AssignedPartition{}
	for _, row := range response.Partitions {
		owned[TopicPartition{row.Topic.GetName(), row.Partition}] = row
	}
	for name, p := range m.partitions {
		if owned[name].GetEpoch() != p.epoch {
			m.lose(p)
		}
	}
	for name, row := range owned {
		if m.partitions[name] == nil {
			m.partitions[name] = &assigned{name: name, topic: row.Topic, epoch: row.Epoch,
				position: row.Offset, returned: row.Offset, processed: row.Offset, committed: row.Offset}
		}
		m.partitions[name].revoked = row.Revoked
	}
}

func (m *member) lose(p *assigned) {
	if p.uncommitted() {
		m.fenced = errFenced(p.name)
	}
	if p.announced {
		m.lost = append(m.lost, p.name)
	}
	m.forget(p)
	m.joinedAt = time.Time{}
}

func (m *member) forget(p *assigned) {
	if m.partitions[p.name] == p {
		m.buffer.drop(p.name, 0)
		delete(m.partitions, p.name)
	}
}

func errFenced(partition TopicPartition) *Error {
	return newError(flotillav1.ErrorReason_ERROR_REASON_FENCED,
		"partition %v was lost before its records were committed; they will be delivered again", partition)
}

func (m *member) reportLost(ctx context.Context, s *session) error {
	lost := s.lost
	s.lost = nil
	slices.SortFunc(lost, comparePartitions)
	return m.callBack(ctx, m.options.OnLost, lost)
}

// Processed records are committed already.
func (m *member) revoke(ctx context.Context, partitions []*assigned) error {
	announced := slices.DeleteFunc(slices.Clone(partitions), func(p *assigned) bool { return !p.announced })
	for _, p := range announced {
		p.announced = false // a Close during the callback must not report them again
	}
	err := m.callBack(ctx, m.options.OnRevoked, namesOf(announced))
	for _, p := range partitions {
		m.forget(p)
	}
	return err
}

// The callbacks of leaving. The partitions stay, for the last auto-commit.
func (m *member) revokeAll() error {
	if err := m.reportLost(context.Background(), m.session); err != nil {
		return err
	}
	announced := m.partitionsWhere(func(p *assigned) bool { return p.announced })
	return m.callBack(context.Background(), m.options.OnRevoked, namesOf(announced))
}

// A shutdown does not cancel the callback's context, so that it can still commit.
func (m *member) callBack(ctx context.Context, callback RebalanceFunc, partitions []TopicPartition) (err error) {
	if callback == nil || len(partitions) == 0 {
		return nil
	}
	m.unlocked(func() { err = callback(context.WithoutCancel(ctx), partitions) })
	if err != nil {
		return callbackError{err}
	}
	return nil
}

func (m *member) partitionsWhere(matches func(*assigned) bool) []*assigned {
	found := slices.DeleteFunc(slices.Collect(maps.Values(m.partitions)), func(p *assigned) bool { return !matches(p) })
	slices.SortFunc(found, func(a, b *assigned) int { return comparePartitions(a.name, b.name) })
	return found
}

func namesOf(partitions []*assigned) (names []TopicPartition) {
	for _, p := range partitions {
		names = append(names, p.name)
	}
	return names
}

// --- Committing

func (m *member) autoCommit(ctx context.Context, options ...grpc.CallOption) error {
	if m.options.ManualCommit {
		return nil
	}
	return m.commit(ctx, func(p *assigned) int64 { return p.processed }, options...)
}

func (m *member) commitReturned(ctx context.Context) error {
	switch {
	case m.session == nil && m.poller.isStopped():
		return ErrClosed
	case m.session == nil && m.leftUncommitted:
		return newError(flotillav1.ErrorReason_ERROR_REASON_FENCED, "the loop was left, and with it the group; commit inside the loop")
	case m.session == nil:
		return nil
	}
	if !m.selfFetching && (m.returned() > 0 || m.interrupted) {
		if err := m.switchToSelfFetching(ctx); err != nil {
			return err
		}
	}
	if err := m.commit(ctx, func(p *assigned) int64 { return p.returned }); err != nil {
		return err
	}
	if fenced := m.fenced; fenced != nil {
		m.fenced = nil
		return fenced
	}
	return nil
}

// CommitOffsets takes all offsets or none, so a partition that it refuses is dropped as lost and the rest is repeated.
func (m *member) commit(ctx context.Context, offsetOf func(*assigned) int64, options ...grpc.CallOption) error {
	for {
		due := m.partitionsWhere(func(p *assigned) bool { return offsetOf(p) > p.committed })
		if len(due) == 0 {
			return nil
		}
		due = due[:min(len(due), requestItemsMax)]
		request := &flotillav1.CommitOffsetsRequest{Group: m.group, Member: m.id}
		for _, p := range due {
			request.Offsets = append(request.Offsets,
				&flotillav1.GroupOffset{Topic: p.topic, Partition: p.name.Partition, Offset: offsetOf(p), Epoch: p.epoch})
		}
		if _, err := m.client.Groups.CommitOffsets(ctx, request, options...); err != nil {
			refused := refusedPartitions(errorFrom(err, nil), due)
			if len(refused) == 0 {
				return err
			}
			for _, p := range refused {
				m.lose(p)
			}
			continue
		}
		for _, p := range due {
			p.committed = offsetOf(p)
		}
	}
}

// The partitions that an error of CommitOffsets says are no longer ours.
func refusedPartitions(failure *Error, partitions []*assigned) []*assigned {
	named := func(p *assigned) bool {
		return p.name.Topic == failure.Metadata["topic"] || p.topic.TopicId == failure.Metadata["topic_id"]
	}
	var refused []*assigned
	switch failure.Reason {
	case flotillav1.ErrorReason_ERROR_REASON_FENCED, flotillav1.ErrorReason_ERROR_REASON_TOPIC_NOT_FOUND:
		number, onePartition := failure.Metadata["partition"]
		for _, p := range partitions {
			if named(p) && (!onePartition || number == strconv.Itoa(int(p.name.Partition))) {
				refused = append(refused, p)
			}
		}
		if len(refused) == 0 {
			return partitions
		}
	case flotillav1.ErrorReason_ERROR_REASON_CONSUMER_GROUP_NOT_FOUND:
		return partitions
	}
	return refused
}

// --- Fetching

// The buffer is empty, and all returned records are processed.
func (m *member) fetch(ctx context.Context, wait time.Duration) error {
	partitions := m.partitionsWhere(func(p *assigned) bool { return !p.paused })
	if len(partitions) == 0 {
		sleep(ctx, wait)
		return nil
	}
	// A response is filled in the order of the request, so each partition has its turn at the front.
	first := m.fetchCursor % len(partitions)
	m.fetchCursor = first + 1
	if len(partitions) > requestItemsMax {
		m.fetchCursor = first + requestItemsMax
	}
	partitions = slices.Concat(partitions[first:], partitions[:first])[:min(len(partitions), requestItemsMax)]
	request := &flotillav1.FetchRequest{MaxWaitMs: milliseconds(wait), ReceiveBytesMax: receiveBytesMax}
	for _, p := range partitions {
		request.Partitions = append(request.Partitions, &flotillav1.FetchPartition{Topic: &flotillav1.TopicRef{TopicId: p.topic.TopicId},
			Partition: p.name.Partition, Start: AtOffset(p.position).position, ReadSinceMs: p.readSinceMs})
	}
	watch := m.poller.waits.watchCall(wait)
	response, err := m.client.consume.Fetch(ctx, request, callPolicy{once: true, resultError: errorOfAllPartitions})
	watch.Stop()
	if err != nil {
		return err
	}
	failed := false
	var notices []*flotillav1.PollNotice
	for i, fetched := range response.Partitions[:min(len(response.Partitions), len(partitions))] {
		p, failure := partitions[i], errorOf(fetched.Error)
		if failure == nil {
			m.bufferFetched(p, fetched)
		} else if notice := p.recoverFrom(failure, fetched); notice != nil {
			notices = append(notices, notice)
		} else if failure.transient() || failure.Reason == flotillav1.ErrorReason_ERROR_REASON_TOPIC_NOT_FOUND {
			failed = true
		} else {
			err = failure
		}
	}
	if failed && len(m.buffer) == 0 {
		sleep(ctx, min(wait, partitionBackoff)) // an error ends the broker's wait
	}
	for _, notice := range notices {
		m.notify(notice)
	}
	return err
}

// When no partition can be read, another node may do better.
func errorOfAllPartitions(response any) (failure *Error) {
	for _, fetched := range response.(*flotillav1.FetchResponse).Partitions {
		if failure = errorOf(fetched.Error); failure == nil || !failure.transient() {
			return nil
		}
	}
	return failure
}

func (m *member) bufferFetched(p *assigned, fetched *flotillav1.FetchedPartition) {
	before := len(m.buffer)
	m.buffer = appendFetched(m.buffer, p.name, fetched)
	p.position, p.readSinceMs = fetched.NextOffset, fetched.ReadSinceMs
	if len(m.buffer) == before && !p.sought { // offsets that compaction or retention has removed are no lag
		p.returned, p.processed = p.position, p.position
	}
}

// Handles the errors after which a group reads on, as the coordinator does for Poll. Nil: this is another error.
func (p *assigned) recoverFrom(failure *Error, fetched *flotillav1.FetchedPartition) *flotillav1.PollNotice {
	notice := &flotillav1.PollNotice{Topic: p.name.Topic, Partition: p.name.Partition, Offset: p.position}
	switch {
	case failure.Reason == flotillav1.ErrorReason_ERROR_REASON_READ_TOO_LONG:
		notice.Kind, p.readSinceMs = flotillav1.PollNoticeKind_POLL_NOTICE_KIND_READ_TOO_LONG, 0
	case failure.Reason != flotillav1.ErrorReason_ERROR_REASON_OFFSET_OUT_OF_RANGE:
		return nil
	case p.position < fetched.LogStartOffset:
		notice.Kind, p.position = flotillav1.PollNoticeKind_POLL_NOTICE_KIND_TRIMMED, fetched.LogStartOffset
	default:
		notice.Kind, p.position = flotillav1.PollNoticeKind_POLL_NOTICE_KIND_LOG_CUT, fetched.HighWatermark
	}
	notice.NextOffset = p.position
	notice.Message = fmt.Sprintf("partition %v continues at offset %d: %s", p.name, p.position, failure.Message)
	return notice
}
