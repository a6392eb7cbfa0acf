import Bytes
import ClusterMetadata
import KafkaMessages
import NodeCore
import Platform
import Security

/// A Kafka request that the console sends to another node below feature level 6.
///
/// The response is the Kafka response without its length prefix, or empty if the node would close
/// the connection, or ``loginRequired``.
package struct ForwardedRequest: Sendable, Equatable, BinaryCodable {
    /// Nodes below feature level 3 do not accept these requests, nor DeleteRecords below level 5.
    package static let writes: [APIKey] = [
        .produce, .deleteGroups, .alterShareGroupOffsets, .deleteRecords,
    ]

    /// All requests that the console sends to another node; none of them waits for long.
    ///
    /// Nodes below feature level 4 do not accept OffsetFetch.
    private static let apis: [APIKey] =
        writes + [
            .fetch, .listOffsets, .offsetCommit, .describeGroups, .consumerGroupDescribe,
            .describeConfigs, .listTransactions, .describeTransactions, .describeAcls,
            .describeUserScramCredentials, .shareGroupDescribe, .streamsGroupDescribe, .offsetFetch,
        ]

    static let call = NodeCall(.consoleRequest, request: layout, response: .rest)

    /// The response to an anonymous caller whom the node's listeners would not serve.
    static let loginRequired: [UInt8] = [1]

    let principal: Principal
    let groups: [Principal]
    let host: String
    let frame: ByteSlice

    init(from client: ClientIdentity, frame: ByteSlice) {
        (principal, groups, host) = (client.principal, client.groups, client.host)
        self.frame = frame
    }

    var api: APIKey? {
        var reader = ByteReader(frame)
        return (try? reader.read(Int16.self)).flatMap(APIKey.init)
    }

    /// Version 2 adds the groups, and needs feature level 6.
    package static let layout = Layout<Self>(cases: [
        Case(1, fields(groups: .constant([]))) { $0.groups.isEmpty },
        Case(2, fields(groups: .groups)) { _ in true },
    ]) { .unsupportedVersion(Int16($0)) }
    .require(
        { $0.api.map(apis.contains) ?? false },
        else: { .unsupportedVersion($0.api?.rawValue ?? -1) }
    )

    private static func fields(groups: Layout<[Principal]>) -> Layout<Self> {
        Layout(
            {
                Self(
                    from: ClientIdentity(principal: $0, groups: $1, host: $2, listener: ""),
                    frame: $3
                )
            },
            fields: Field(\Self.principal, as: principal),
            Field(\Self.groups, as: groups),
            Field(\Self.host, as: .shortText),
            Field(\Self.frame, as: .rest)
        )
    }

    static let principal = Layout<String>.shortText.map(
        { Principal($0) },
        encoding: \.description,
        else: { _ in .invalidLength(0) }
    )
}
