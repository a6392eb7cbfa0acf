import Bytes
import HTTP
import JSONParsing
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// The one cluster that a command acts on: that of the first broker or admin port to respond.
///
/// Every later connection to a broker, and every admin port, is compared with it before its use.
final class TargetCluster: ConnectionCheck, @unchecked Sendable {
    // Unchecked: confined to the command's loop.
    enum AdminPort: Equatable {
        case bound(HTTPURL)
        case disabled
        /// Releases before 0.3.0 do not report their admin port.
        case unknown
    }

    /// Short, so that one broker that hangs does not hold up a command that has others.
    private static let surveyTimeout = Nanoseconds.seconds(3)

    /// The admin port of each broker that has responded.
    private(set) var adminPorts: [SocketAddress: AdminPort] = [:]
    /// The registry URL of each broker that has a schema registry.
    private(set) var registries: [SocketAddress: HTTPURL] = [:]
    private(set) var advertised: [SocketAddress] = []
    private var first: (source: String, fingerprint: ClusterFingerprint)?

    /// Whether the brokers identify themselves as Chronik, as they do from release 0.3.0 on.
    var isChronik: Bool { adminPorts.values.contains { $0 != .unknown } }

    /// `nil` until a broker or an admin port has responded.
    var fingerprint: ClusterFingerprint? { first?.fingerprint }

    /// Returns why `source` belongs to another cluster; `nil` if it belongs to this one.
    func conflict(with fingerprint: ClusterFingerprint, of source: String) -> String? {
        if let first, let difference = first.fingerprint.difference(of: fingerprint) {
            return "\(source) belongs to another cluster than \(first.source) (\(difference))"
        }
        if first == nil { first = (source, fingerprint) }
        first?.fingerprint.merge(fingerprint)
        return nil
    }

    func admit(_ connection: SocketConnection, timeout: Nanoseconds) async throws(ClientError) {
        guard let version = try? connection.version(of: DescribeClusterRequest.self) else { return }
        var request = DescribeClusterRequest()
        request.includeFencedBrokers = version >= 2
        request.unknownTaggedFields = [TaggedField(tag: PrivateTag.nodeDetails, data: ByteSlice())]
        let response = try await connection.call(request, version: version, timeout: timeout)
        try ClientError.check(response.errorCode, "DescribeCluster", message: response.errorMessage)
        let field = response.unknownTaggedFields.first { $0.tag == PrivateTag.nodeDetails }
        let details = field.flatMap {
            try? JSONReader.parse(String(decoding: $0.data.array, as: UTF8.self)[...])
        }
        let brokers = response.brokers.map {
            SocketAddress(host: $0.host, port: UInt16(clamping: $0.port))
        }
        let raft = (details?["raft_addresses"]?.arrayValue ?? []).compactMap(\.stringValue)
        let fingerprint = ClusterFingerprint(
            name: response.clusterId,
            uuid: details?["cluster_uuid"]?.stringValue,
            addresses: brokers.map(\.description) + raft
        )
        if let conflict = conflict(with: fingerprint, of: "broker \(connection.address)") {
            throw .refused(.inconsistentClusterId, conflict)
        }
        advertised = brokers
        registries[connection.address] = details?["schema_registry_url"]?.stringValue.flatMap {
            HTTPURL($0)
        }
        let url = details?["admin_url"]?.stringValue.flatMap { HTTPURL($0) }
        adminPorts[connection.address] =
            url.map(AdminPort.bound) ?? (details == nil ? AdminPort.unknown : AdminPort.disabled)
    }

    /// Connects to these brokers concurrently, and returns the errors of those that do not respond.
    ///
    /// It throws if a broker belongs to another cluster.
    @discardableResult
    func survey(
        _ brokers: [SocketAddress],
        _ settings: ClientSettings,
        on loop: EventLoop
    ) async throws(CommandError) -> [ClientError] {
        var settings = settings
        settings.check = self
        if brokers.count > 1 || !adminPorts.isEmpty {
            settings.connectTimeout = min(settings.connectTimeout, Self.surveyTimeout)
        }
        let attempts = brokers.map { [settings] address in
            Task(executorPreference: loop) { () -> ClientError? in
                do throws(ClientError) {
                    try await SocketConnection.connect(to: address, settings, on: loop).close()
                    return nil
                } catch {
                    return error
                }
            }
        }
        var failures: [ClientError] = []
        for attempt in attempts {
            if let failure = await attempt.value { failures.append(failure) }
        }
        if let foreign = failures.first(where: { $0.code == .inconsistentClusterId }) {
            throw foreign.commandError
        }
        return failures
    }
}
