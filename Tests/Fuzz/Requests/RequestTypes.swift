import FuzzDriver
import KafkaMessages

@testable import KafkaAPIs
@testable import KafkaServer
@testable import RecordAPIs

/// A request's type without its type: decoded alone, or in a frame through the broker's router.
struct RequestType: Sendable {
    let key: APIKey
    let request: Codec
    let response: Codec
    /// `nil` for an API that declares no permissions, and so can have no handler.
    let handler: AnyRequestHandler?

    init<R: KafkaRequest & Equatable>(_ type: R.Type) where R.Response: Equatable {
        (key, request, response) = (R.apiKey, Codec(R.self), Codec(R.Response.self))
        handler = nil
    }

    init<R: AuthorizedRequest & Equatable>(_ type: R.Type) where R.Response: Equatable {
        (key, request, response) = (R.apiKey, Codec(R.self), Codec(R.Response.self))
        // It has every version of its API, and does nothing but check the request.
        handler = AnyRequestHandler(R.validVersions) { (request: R, context, reply) in
            RoundTrip.check(request, version: context.apiVersion, decodedFrom: .max)
            reply.send(nil)
        }
    }

    /// By their keys; all there are.
    static let all: [RequestType] = [
        .init(AddOffsetsToTxnRequest.self),
        .init(AddPartitionsToTxnRequest.self),
        .init(AlterClientQuotasRequest.self),
        .init(AlterConfigsRequest.self),
        .init(AlterPartitionReassignmentsRequest.self),
        .init(AlterReplicaLogDirsRequest.self),
        .init(AlterShareGroupOffsetsRequest.self),
        .init(AlterUserScramCredentialsRequest.self),
        .init(ApiVersionsRequest.self),
        .init(ConsumerGroupDescribeRequest.self),
        .init(ConsumerGroupHeartbeatRequest.self),
        .init(CreateAclsRequest.self),
        .init(CreateDelegationTokenRequest.self),
        .init(CreatePartitionsRequest.self),
        .init(CreateTopicsRequest.self),
        .init(DeleteAclsRequest.self),
        .init(DeleteGroupsRequest.self),
        .init(DeleteRecordsRequest.self),
        .init(DeleteShareGroupOffsetsRequest.self),
        .init(DeleteTopicsRequest.self),
        .init(DescribeAclsRequest.self),
        .init(DescribeClientQuotasRequest.self),
        .init(DescribeClusterRequest.self),
        .init(DescribeConfigsRequest.self),
        .init(DescribeDelegationTokenRequest.self),
        .init(DescribeGroupsRequest.self),
        .init(DescribeLogDirsRequest.self),
        .init(DescribeProducersRequest.self),
        .init(DescribeQuorumRequest.self),
        .init(DescribeShareGroupOffsetsRequest.self),
        .init(DescribeTopicPartitionsRequest.self),
        .init(DescribeTransactionsRequest.self),
        .init(DescribeUserScramCredentialsRequest.self),
        .init(ElectLeadersRequest.self),
        .init(EndTxnRequest.self),
        .init(ExpireDelegationTokenRequest.self),
        .init(FetchRequest.self),
        .init(FindCoordinatorRequest.self),
        .init(GetTelemetrySubscriptionsRequest.self),
        .init(HeartbeatRequest.self),
        .init(IncrementalAlterConfigsRequest.self),
        .init(InitProducerIdRequest.self),
        .init(JoinGroupRequest.self),
        .init(LeaveGroupRequest.self),
        .init(ListConfigResourcesRequest.self),
        .init(ListGroupsRequest.self),
        .init(ListOffsetsRequest.self),
        .init(ListPartitionReassignmentsRequest.self),
        .init(ListTransactionsRequest.self),
        .init(MetadataRequest.self),
        .init(OffsetCommitRequest.self),
        .init(OffsetDeleteRequest.self),
        .init(OffsetFetchRequest.self),
        .init(OffsetForLeaderEpochRequest.self),
        .init(ProduceRequest.self),
        .init(PushTelemetryRequest.self),
        .init(RenewDelegationTokenRequest.self),
        .init(SaslAuthenticateRequest.self),
        .init(SaslHandshakeRequest.self),
        .init(ShareAcknowledgeRequest.self),
        .init(ShareFetchRequest.self),
        .init(ShareGroupDescribeRequest.self),
        .init(ShareGroupHeartbeatRequest.self),
        .init(StreamsGroupDescribeRequest.self),
        .init(StreamsGroupHeartbeatRequest.self),
        .init(SyncGroupRequest.self),
        .init(TxnOffsetCommitRequest.self),
        .init(UnregisterBrokerRequest.self),
        .init(UpdateFeaturesRequest.self),
        .init(WriteTxnMarkersRequest.self),
    ].sorted { $0.key.rawValue < $1.key.rawValue }
}
