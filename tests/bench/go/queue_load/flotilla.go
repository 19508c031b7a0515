package main

import (
	"context"
	"log"
	"sync/atomic"

	pb "flotilla.internal/flotilla/flotillav1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"
)

// flotilla uses the generated stubs. The node that a worker calls forwards to the queue's coordinator.
type flotilla struct {
	addresses   []string
	connections []*grpc.ClientConn
	turn        atomic.Uint64
}

func dial(address string) *grpc.ClientConn {
	return must(grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy()))
}

func call[Request, Response any](method func(context.Context, Request, ...grpc.CallOption) (Response, error), request Request) Response {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return must(method(ctx, request))
}

func newFlotilla(addresses []string) system {
	f := &flotilla{addresses: addresses}
	for _, address := range addresses {
		f.connections = append(f.connections, dial(address))
	}
	return f
}

func (f *flotilla) next() *grpc.ClientConn {
	return f.connections[f.turn.Add(1)%uint64(len(f.connections))]
}

func (f *flotilla) createTopic(topic string) {
	request := &pb.CreateTopicRequest{Topic: &pb.TopicRef{Name: topic}, PartitionCount: proto.Int32(1), ReplicationFactor: proto.Int32(replicas)}
	call(pb.NewAdminServiceClient(f.next()).CreateTopic, request)
}

func (f *flotilla) produce(topic string, values [][]byte) {
	records := &pb.RecordSet{}
	for _, value := range values {
		records.Records = append(records.Records, &pb.Record{Key: randomKey(), Value: value})
	}
	item := &pb.ProduceItem{Partition: proto.Int32(0), Batch: &pb.RecordBatch{Content: &pb.RecordBatch_Records{Records: records}}}
	request := &pb.ProduceRequest{Topic: &pb.TopicRef{Name: topic}, Items: []*pb.ProduceItem{item}}
	if failure := call(pb.NewProduceServiceClient(f.next()).Produce, request).Results[0].Error; failure != nil {
		log.Fatal(failure)
	}
}

func (f *flotilla) createQueue(q queue) {
	request := &pb.CreateQueueRequest{Queue: q.name, Topics: []string{q.topic}}
	if q.byKey {
		request.Settings = &pb.QueueSettings{Order: pb.QueueOrder_QUEUE_ORDER_KEY}
	}
	call(pb.NewQueueServiceClient(f.next()).CreateQueue, request)
}

func (f *flotilla) deleteQueue(q queue) {
	call(pb.NewQueueServiceClient(f.next()).DeleteQueue, &pb.DeleteQueueRequest{Queue: q.name, Force: true})
}

type flotillaWorker struct {
	connection *grpc.ClientConn
	request    *pb.TakeRequest
}

func (f *flotilla) newWorker(q queue, number int) worker {
	wait := proto.Int32(int32(takeWait.Milliseconds()))
	return &flotillaWorker{
		connection: dial(f.addresses[number%len(f.addresses)]),
		request:    &pb.TakeRequest{Queue: q.name, Topics: []string{q.topic}, MaxJobs: int32(q.batch), MaxWaitMs: wait},
	}
}

func (w *flotillaWorker) take() (values [][]byte, confirmed int) {
	response := call(pb.NewQueueServiceClient(w.connection).Take, w.request)
	for _, result := range response.Results {
		if result == pb.OutcomeResult_OUTCOME_RESULT_APPLIED {
			confirmed++
		}
	}
	w.request.Outcomes = w.request.Outcomes[:0]
	for _, job := range response.Jobs {
		values = append(values, job.Value)
		w.request.Outcomes = append(w.request.Outcomes, &pb.Outcome{Receipt: job.Receipt, Kind: pb.OutcomeKind_OUTCOME_KIND_DONE})
	}
	return values, confirmed
}

func (w *flotillaWorker) close() {
	check(w.connection.Close())
}
