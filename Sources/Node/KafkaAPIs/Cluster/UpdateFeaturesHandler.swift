import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RecordAPIs

/// UpdateFeatures: succeeds once the requested level is finalized, or says what prevents that
/// (KIP-584, KIP-778).
///
/// It writes nothing: the metadata leader finalizes every level that all nodes support.
struct UpdateFeaturesHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2
    private static let upgrade: Int8 = 1
    private static let upgradeTypes: ClosedRange<Int8> = 1...3
    private static let longestWaitMilliseconds: Int32 = 30_000

    let cache: MetadataCache
    let metadata: MetadataService

    func handle(
        _ request: UpdateFeaturesRequest,
        _ context: RequestContext
    ) async -> UpdateFeaturesResponse? {
        var response = UpdateFeaturesResponse()
        response.errorMessage = nil
        // Of two updates of one feature the last counts.
        let updates = request.featureUpdates.reversed().distinct(by: \.feature)
        do throws(MetadataError) {
            let image = try await metadata.linearizableImage()
            var wanted = image.featureLevel
            for update in updates { wanted = max(wanted, try Self.level(of: update, in: image)) }
            if !request.validateOnly {
                try await wait(for: wanted, request.timeoutMs, on: context.client.loop)
            }
        } catch {
            response.errorCode = error.code.rawValue
            response.errorMessage = error.message
            return response
        }
        response.results = updates.map { update in
            var result = UpdateFeaturesResponse.UpdatableFeatureResult()
            result.feature = update.feature
            result.errorMessage = nil
            return result
        }
        return response
    }

    private static func level(
        of update: UpdateFeaturesRequest.FeatureUpdateKey,
        in image: MetadataImage
    ) throws(MetadataError) -> FeatureLevel {
        func invalid(_ reason: String) -> MetadataError {
            let name = String(update.feature.unicodeScalars.prefix(100))
            return MetadataError(
                .invalidUpdateVersion,
                "feature '\(name)' cannot be set to level \(update.maxVersionLevel): \(reason)"
            )
        }
        guard upgradeTypes.contains(update.upgradeType) else {
            throw invalid("upgrade type \(update.upgradeType) is unknown")
        }
        var asked = FeatureLevel(rawValue: update.maxVersionLevel)
        if let feature = KafkaFeature(rawValue: update.feature) {
            if update.maxVersionLevel == feature.version(at: image.featureLevel) {
                return image.featureLevel
            }
            guard let step = feature.versions.first(where: { $0.version == update.maxVersionLevel })
            else {
                let steps = feature.versions.map { "\($0.version) from level \($0.level)" }
                throw invalid(
                    "it is \(steps.joined(separator: ", ")) of '\(FeatureLevel.featureName)' on"
                )
            }
            // Scripts switch a feature on with a fixed version, which the cluster may have passed.
            asked = update.upgradeType == upgrade ? max(step.level, image.featureLevel) : step.level
        } else if update.feature != FeatureLevel.featureName {
            let names = [FeatureLevel.featureName] + KafkaFeature.allCases.map(\.rawValue)
            throw invalid("the features are \(names.joined(separator: ", "))")
        }
        guard let level = asked, level >= image.featureLevel else {
            throw invalid("level \(image.featureLevel) is finalized and cannot be lowered")
        }
        if level == image.featureLevel { return level }
        if let node = image.brokers.first(where: { $0.registration.supportedLevel < level }) {
            throw invalid(
                "node \(node.id) supports only level \(node.registration.supportedLevel); upgrade"
                    + " it, or raise its feature.level.max"
            )
        }
        guard update.upgradeType == upgrade else { throw invalid("that is not a downgrade") }
        if let node = image.brokers.first(where: \.isFenced) {
            throw invalid("node \(node.id) is down; start it, or remove it from the cluster")
        }
        return level
    }

    private func wait(
        for level: FeatureLevel,
        _ timeoutMilliseconds: Int32,
        on loop: EventLoop
    ) async throws(MetadataError) {
        let milliseconds = min(max(1, timeoutMilliseconds), Self.longestWaitMilliseconds)
        await cache.published.wait(on: loop, nanoseconds: .milliseconds(Int64(milliseconds))) {
            $0.featureLevel >= level
        }
        guard cache.image.featureLevel >= level else {
            throw .init(
                .requestTimedOut,
                "level \(level) is not finalized yet: every node must be running and support it"
            )
        }
    }
}
