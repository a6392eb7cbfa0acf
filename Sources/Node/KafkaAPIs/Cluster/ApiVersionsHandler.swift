import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs

/// ApiVersions: the API versions that this broker supports, and the feature level (KIP-35, KIP-511,
/// KIP-584, KIP-1242).
struct ApiVersionsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5

    var published = PublishedImage()
    var supportedLevel = FeatureLevel.newest
    /// Whether a client that expects this cluster id and node id has come to the right place.
    var isExpected: @Sendable (_ cluster: String, _ node: NodeID) -> Bool = { _, _ in true }

    func handle(
        _ request: ApiVersionsRequest,
        _ context: RequestContext
    ) async -> ApiVersionsResponse? {
        var response = ApiVersionsResponse()
        let software = [request.clientSoftwareName, request.clientSoftwareVersion]
        guard context.apiVersion < 3 || software.allSatisfy(Self.isSoftwareLabel),
            (request.clusterId == nil) == (request.nodeId == -1)
        else {
            response.errorCode = ErrorCode.invalidRequest.rawValue
            return response
        }
        if let cluster = request.clusterId, !isExpected(cluster, NodeID(request.nodeId)) {
            response.errorCode = ErrorCode.rebootstrapRequired.rawValue
            return response
        }
        if context.apiVersion >= 3 {
            context.client.state(ClientSoftware.self).set(name: software[0], version: software[1])
        }
        let wantsTelemetry = published.read { !$0.entityConfigs.clientMetrics.isEmpty }
        let offered =
            wantsTelemetry ? SupportedAPIs.versions : SupportedAPIs.versionsWithoutTelemetry
        response.apiKeys = offered.map { api, versions in
            // librdkafka before 2.11.1 does not compress where Produce 0 is not offered
            // (KAFKA-18659); it asks for none below 3 all the same.
            ApiVersionsResponse.ApiVersion(
                api,
                api == .produce ? 0...versions.upperBound : versions
            )
        }
        let level = published.read { $0.featureLevel }
        response.supportedFeatures = supportedFeatures(version: context.apiVersion)
        response.finalizedFeatures = Self.finalizedFeatures(at: level)
        // The level only rises, so it orders the responses of all nodes.
        response.finalizedFeaturesEpoch = Int64(level.rawValue - FeatureLevel.initial.rawValue)
        return response
    }

    private func supportedFeatures(version: Int16) -> [ApiVersionsResponse.SupportedFeatureKey] {
        var ranges = [
            (FeatureLevel.featureName, FeatureLevel.initial.rawValue, supportedLevel.rawValue)
        ]
        ranges += KafkaFeature.allCases.map {
            ($0.rawValue, $0.version(at: .initial), $0.version(at: supportedLevel))
        }
        // Before version 4, clients fail on a range that begins at 0 (KAFKA-17011).
        return ranges.filter { $0.2 > 0 && ($0.1 > 0 || version >= 4) }.map {
            name,
            lowest,
            highest in
            var feature = ApiVersionsResponse.SupportedFeatureKey()
            (feature.name, feature.minVersion, feature.maxVersion) = (name, lowest, highest)
            return feature
        }
    }

    private static func finalizedFeatures(
        at level: FeatureLevel
    ) -> [ApiVersionsResponse.FinalizedFeatureKey] {
        var versions = [(FeatureLevel.featureName, level.rawValue)]
        versions += KafkaFeature.allCases.map { ($0.rawValue, $0.version(at: level)) }
        return versions.filter { $0.1 > 0 }.map { name, version in
            var feature = ApiVersionsResponse.FinalizedFeatureKey()
            (feature.name, feature.minVersionLevel, feature.maxVersionLevel) = (
                name, version, version
            )
            return feature
        }
    }

    /// ASCII letters and digits, with dots and hyphens inside.
    private static func isSoftwareLabel(_ text: String) -> Bool {
        func isAlphanumeric(_ byte: UInt8) -> Bool {
            let character = Character(Unicode.Scalar(byte))
            return character.isASCII && (character.isLetter || character.isNumber)
        }
        guard let first = text.utf8.first, let last = text.utf8.last else { return false }
        return isAlphanumeric(first) && isAlphanumeric(last)
            && text.utf8.allSatisfy { isAlphanumeric($0) || ".-".utf8.contains($0) }
    }
}
