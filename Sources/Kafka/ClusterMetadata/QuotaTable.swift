/// The client quotas of a cluster; a copy is cheap.
package struct QuotaTable: Sendable {
    /// The quotas of one entity.
    package struct Values: Equatable, Sendable {
        private var connections, consumer, mutations, producer, request: Double?

        package subscript(key: QuotaKey) -> Double? {
            get {
                switch key {
                case .connectionCreationRate: connections
                case .consumerByteRate: consumer
                case .controllerMutationRate: mutations
                case .producerByteRate: producer
                case .requestPercentage: request
                }
            }
            set {
                switch key {
                case .connectionCreationRate: connections = newValue
                case .consumerByteRate: consumer = newValue
                case .controllerMutationRate: mutations = newValue
                case .producerByteRate: producer = newValue
                case .requestPercentage: request = newValue
                }
            }
        }

        /// Those that are set, sorted by name.
        package var all: [(key: QuotaKey, value: Double)] {
            QuotaKey.allCases.compactMap { key in self[key].map { (key, $0) } }
        }
    }

    /// A quota as it applies to one client.
    package struct Limit: Equatable, Sendable {
        package let value: Double
        /// The clients that share the quota: its entity, with the client's names in place of
        /// defaults.
        package let group: QuotaEntity

        package init(_ value: Double, sharedBy group: QuotaEntity) {
            self.value = value
            self.group = group
        }
    }

    package static let maxEntities = 10_000

    /// No entry is empty.
    private var entities = PersistentMap<QuotaEntity, Values>()

    package init() {}

    package var isEmpty: Bool { entities.isEmpty }

    /// The number of entities that have a quota.
    package var count: Int { entities.count }

    /// `nil` for an entity without any quota.
    package subscript(entity: QuotaEntity) -> Values? { entities[entity] }

    /// Sorted by entity.
    package var all: [(entity: QuotaEntity, values: Values)] {
        var all: [(entity: QuotaEntity, values: Values)] = []
        entities.forEach { all.append(($0, $1)) }
        return all.sorted { $0.entity < $1.entity }
    }

    /// Sets a quota, or with `nil` removes it.
    package mutating func set(_ key: QuotaKey, to value: Double?, of entity: QuotaEntity) {
        var values = entities[entity] ?? Values()
        values[key] = value
        entities[entity] = values == Values() ? nil : values
    }

    /// The new connections per second that an address may open.
    package func connectionRate(of host: String) -> Double? {
        let values = entities[QuotaEntity(ip: .named(host))] ?? entities[QuotaEntity(ip: .default)]
        return values?[.connectionCreationRate]
    }

    /// The most specific quota that applies to a client, in Kafka's order of precedence.
    ///
    /// Both names are in the form of `String(wireBytes:)`.
    package func limit(_ key: QuotaKey, user: String, clientID: String) -> Limit? {
        let (user, clientID) = (QuotaEntity.Name.named(user), QuotaEntity.Name.named(clientID))
        func find(_ userPart: QuotaEntity.Name, _ clientPart: QuotaEntity.Name) -> Limit? {
            guard let value = entities[QuotaEntity(user: userPart, clientID: clientPart)]?[key]
            else { return nil }
            let group = QuotaEntity(
                user: userPart == .absent ? .absent : user,
                clientID: clientPart == .absent ? .absent : clientID
            )
            return Limit(value, sharedBy: group)
        }
        func find(_ userPart: QuotaEntity.Name) -> Limit? {
            find(userPart, clientID) ?? find(userPart, .default) ?? find(userPart, .absent)
        }
        return find(user) ?? find(.default) ?? find(.absent)
    }
}
