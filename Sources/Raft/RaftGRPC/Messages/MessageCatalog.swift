import Bytes

/// The messages of `proto/raft_rpc.proto` by name, for comparing our codec with others.
package enum MessageCatalog {
    private static let types: [String: any (ProtobufMessage & SendableMetatype).Type] = [
        "CallHeader": CallHeader.self,
        "Route": GroupRoute.self,
        "AppendEntriesRequest": AppendEntriesRequest.self,
        "RequestVoteRequest": RequestVoteRequest.self,
        "RequestVoteResponse": RequestVoteResponse.self,
        "InstallSnapshotRequest": InstallSnapshotRequest.self,
        "InstallSnapshotResponse": InstallSnapshotResponse.self,
        "ReadIndexRequest": ReadIndexRequest.self,
        "ReadIndexResponse": ReadIndexResponse.self,
        "QueryMetadataRequest": QueryMetadataRequest.self,
        "QueryMetadataResponse": QueryMetadataResponse.self,
        "ForwardWriteRequest": ForwardWriteRequest.self,
        "ForwardWriteResponse": ForwardWriteResponse.self,
        "StreamRequest": StreamRequest.self,
        "MemberExchange": MemberExchange.self,
        "ErrorDetail": ErrorDetail.self,
    ]

    /// Decodes a message and encodes it again; returns `nil` for an unknown name or invalid bytes.
    package static func reencoded(_ name: String, _ bytes: ByteSlice) -> ByteSlice? {
        guard let type = types[name] else { return nil }
        return try? type.init(protobuf: bytes).encoded().joined()
    }
}
