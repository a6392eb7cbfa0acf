import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs

/// DescribeClientQuotas: the quotas that are set for the entities that match a filter.
struct DescribeClientQuotasHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1

    let store: SecurityStore

    func handle(
        _ request: DescribeClientQuotasRequest,
        _ context: RequestContext
    ) async -> DescribeClientQuotasResponse? {
        var response = DescribeClientQuotasResponse()
        do {
            let filter = try QuotaFilter(
                validating: request.components.map { ($0.entityType, $0.matchType, $0.match) },
                strict: request.strict
            )
            response.errorMessage = nil
            response.entries = await store.read {
                image in
                image.quotas.all.filter { filter.matches($0.entity) }.map(Self.entry)
            }
        } catch {
            (response.errorCode, response.errorMessage) = (error.code.rawValue, error.message)
            response.entries = nil
        }
        return response
    }

    private static func entry(
        _ entity: QuotaEntity,
        _ values: QuotaTable.Values
    ) -> DescribeClientQuotasResponse.EntryData {
        var entry = DescribeClientQuotasResponse.EntryData()
        entry.entity = entity.components.map { component in
            var data = DescribeClientQuotasResponse.EntityData()
            (data.entityType, data.entityName) = component
            return data
        }
        entry.values = values.all.map { key, value in
            var data = DescribeClientQuotasResponse.ValueData()
            (data.key, data.value) = (key.rawValue, value)
            return data
        }
        return entry
    }
}

/// AlterClientQuotas: sets and removes quotas; those of one entity change together or not at all.
struct AlterClientQuotasHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1

    private typealias Entry = AlterClientQuotasRequest.EntryData

    private struct Component: Hashable {
        let type: String
        let name: String?
    }

    let store: SecurityStore

    func handle(
        _ request: AlterClientQuotasRequest,
        _ context: RequestContext
    ) async -> AlterClientQuotasResponse? {
        let entries = request.entries
        let outcomes: [MetadataResult.Outcome]
        do throws(MetadataError) {
            outcomes = try await alter(request, context)
        } catch {
            outcomes = MetadataChanges.refusal(error, count: entries.count)
        }
        var response = AlterClientQuotasResponse()
        response.entries = zip(entries, outcomes).map { entry, outcome in
            var result = AlterClientQuotasResponse.EntryData()
            (result.errorCode, result.errorMessage) = (outcome.code.rawValue, outcome.message)
            result.entity = entry.entity.map { asked in
                var data = AlterClientQuotasResponse.EntityData()
                (data.entityType, data.entityName) = (asked.entityType, asked.entityName)
                return data
            }
            return result
        }
        return response
    }

    private func alter(
        _ request: AlterClientQuotasRequest,
        _ context: RequestContext
    ) async throws(MetadataError) -> [MetadataResult.Outcome] {
        let entries = request.entries
        if let excess = MetadataChanges.excess(entries.count, of: "entities") { throw excess }
        // The level decides which removals have nothing to remove, so it must not be stale.
        var level = store.cache.image.featureLevel
        if level < .level3 { level = try await store.currentImage().featureLevel }
        let repeated = entries.map(Self.identity).repeated
        let changes = entries.map {
            Self.change($0, isRepeated: repeated.contains(Self.identity($0)), at: level)
        }
        return await store.commit(
            changes,
            validateOnly: request.validateOnly,
            for: context.identity
        )
    }

    /// The order of an entity's components means nothing.
    private static func identity(_ entry: Entry) -> Set<Component> {
        Set(entry.entity.map { Component(type: $0.entityType, name: $0.entityName) })
    }

    private static func change(
        _ entry: Entry,
        isRepeated: Bool,
        at level: FeatureLevel
    ) -> SecurityStore.Change {
        SecurityStore.Change { () throws(MetadataError) in
            guard !isRepeated else { throw .init(.invalidRequest, "the entity is named twice") }
            guard entry.ops.map(\.key).repeated.isEmpty else {
                throw .init(.invalidRequest, "a quota of the entity is named twice")
            }
            let entity = try QuotaEntity(
                validating: entry.entity.map { ($0.entityType, $0.entityName) }
            )
            var records: [SecurityRecord] = []
            for op in entry.ops {
                if !op.remove {
                    let key = try QuotaKey(validating: op.key)
                    // Checked here too, as the metadata's leader may be unable to read the record.
                    try key.require(level)
                    let record = SecurityRecord.quota(entity, key, op.value)
                    try record.validate()
                    records.append(record)
                } else if let key = QuotaKey(rawValue: op.key), key.applies(to: entity),
                    key.level <= level
                {
                    // As in Kafka, removing any other quota succeeds: it is not set.
                    records.append(.quota(entity, key, nil))
                }
            }
            return records
        }
    }
}
