import KafkaProtocol
import KafkaWire
import Platform
import Security

/// What a quota limits; the raw values are Kafka's names.
package enum QuotaKey: String, CaseIterable, Sendable {
    case connectionCreationRate = "connection_creation_rate"
    case consumerByteRate = "consumer_byte_rate"
    case controllerMutationRate = "controller_mutation_rate"
    case producerByteRate = "producer_byte_rate"
    case requestPercentage = "request_percentage"

    package init(validating name: String) throws(MetadataError) {
        guard let key = Self(rawValue: name) else {
            let known = Self.allCases.map(\.rawValue).joined(separator: ", ")
            throw MetadataError(
                .invalidRequest,
                "the quota \(name.quotedInput) is not supported; use one of \(known)"
            )
        }
        self = key
    }

    package var countsBytes: Bool { self == .producerByteRate || self == .consumerByteRate }

    /// Reads a value that a user typed; byte rates take units, as in `10MiB`.
    package func value(of text: String) -> Double? {
        countsBytes ? ByteSize.rate(text).map { Double($0) } : Double(text)
    }

    /// The first level at which all nodes read and enforce it.
    package var level: FeatureLevel {
        self == .connectionCreationRate || self == .controllerMutationRate ? .level3 : .level2
    }

    /// The connection rate applies only to addresses, and is their only quota.
    package func applies(to entity: QuotaEntity) -> Bool {
        (self == .connectionCreationRate) == (entity.ip != .absent)
    }

    /// Throws unless the cluster can store it at this level.
    package func require(_ current: FeatureLevel) throws(MetadataError) {
        guard current < level else { return }
        throw MetadataError(.invalidRequest, rawValue, needs: level, at: current)
    }

    /// Kafka's bounds; unlike Kafka it also refuses NaN and infinity.
    package func validate(_ value: Double) throws(MetadataError) {
        let largest = self == .connectionCreationRate ? Int64(Int32.max) : Int64.max
        guard value > 0, value <= Double(largest) else {
            throw MetadataError(
                .invalidRequest,
                "\(rawValue) must be greater than 0 and at most \(largest), not \(value)"
            )
        }
        let mayBeFraction = self == .requestPercentage || self == .controllerMutationRate
        guard mayBeFraction || value >= 1 && value - value.rounded(.down) <= 1e-6
        else {
            throw MetadataError(
                .invalidRequest,
                "\(rawValue) must be a whole number, not \(value)"
            )
        }
    }
}

/// The subject of a quota: a user, a client id, one client id of one user, or an IP address.
///
/// Names are in the form of `String(wireBytes:)`, so equal names have equal bytes.
package struct QuotaEntity: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// A type and a name as Kafka's APIs have them; no name means the default.
    package typealias Component = (type: String, name: String?)

    package enum Name: Hashable, Comparable, Sendable {
        /// The entity does not have this part.
        case absent
        /// Everyone who has no quota by name.
        case `default`
        case named(String)
    }

    package static let userType = "user"
    package static let clientIDType = "client-id"
    package static let ipType = "ip"
    package static let maxNameBytes = 1_024

    package var user: Name
    package var clientID: Name
    /// As `ClientIdentity.host` spells it; never together with another part.
    package private(set) var ip = Name.absent

    package init(user: Name = .absent, clientID: Name = .absent) {
        self.user = user
        self.clientID = clientID
    }

    package init(ip: Name) {
        self.init()
        self.ip = ip
    }

    /// Reads the entity of a request or a record.
    package init(validating components: [Component]) throws(MetadataError) {
        self.init()
        guard !components.isEmpty else {
            throw Self.invalid("a quota needs a user, a client-id, both, or an ip")
        }
        if components.count == 1, components[0].type == Self.ipType {
            ip = try Self.address(components[0].name)
            return
        }
        for (type, name) in components {
            guard type != Self.ipType else {
                throw Self.invalid("ip cannot be combined with user or client-id")
            }
            guard type == Self.userType || type == Self.clientIDType else {
                throw Self.invalid(
                    "the entity type \(type.quotedInput) is unknown; use user, client-id or ip"
                )
            }
            guard part(type) == .absent else {
                throw Self.invalid("the entity has more than one \(type)")
            }
            if let name, !(1...Self.maxNameBytes).contains(name.wireByteCount) {
                throw Self.invalid(
                    "a \(type) must have 1 to \(Self.maxNameBytes) bytes; null means the default"
                )
            }
            let part = name.map(Name.named) ?? .default
            if type == Self.userType { user = part } else { clientID = part }
        }
    }

    package var components: [Component] {
        [Self.userType, Self.clientIDType, Self.ipType].compactMap { type -> Component? in
            switch part(type) {
            case .absent: nil
            case .default: (type, nil)
            case .named(let name): (type, name)
            }
        }
    }

    package var description: String {
        components.map { "\($0.type) \($0.name?.quotedInput ?? "<default>")" }
            .joined(separator: ", ")
    }

    package static func < (a: Self, b: Self) -> Bool {
        (a.ip, a.user, a.clientID) < (b.ip, b.user, b.clientID)
    }

    func part(_ type: String) -> Name {
        switch type {
        case Self.userType: user
        case Self.clientIDType: clientID
        case Self.ipType: ip
        default: .absent
        }
    }

    private static func address(_ name: String?) throws(MetadataError) -> Name {
        guard let name else { return .default }
        guard let host = ClientIdentity.host(ofAddress: name) else {
            throw invalid("\(name.quotedInput) is not an IP address; host names are not resolved")
        }
        return .named(host)
    }

    private static func invalid(_ message: String) -> MetadataError {
        MetadataError(.invalidRequest, message)
    }
}

/// The entities that a DescribeClientQuotas request asks for.
package struct QuotaFilter: Sendable {
    /// By entity type; `nil` matches every entity that has the type.
    private var wanted: [(type: String, name: QuotaEntity.Name?)] = []
    private let isStrict: Bool

    /// Match type 0 asks for a name, 1 for the default, and 2 for either.
    ///
    /// A strict filter leaves out entities with a type that no component names.
    package init(
        validating components: [(type: String, matchType: Int8, match: String?)],
        strict: Bool
    ) throws(MetadataError) {
        isStrict = strict
        let types = [QuotaEntity.userType, QuotaEntity.clientIDType, QuotaEntity.ipType]
        for (type, matchType, match) in components {
            guard types.contains(type) else {
                throw MetadataError(
                    type.isEmpty ? .invalidRequest : .unsupportedVersion,
                    "the entity type \(type.quotedInput) is unknown; use user, client-id or ip"
                )
            }
            guard !wanted.contains(where: { $0.type == type }) else {
                throw MetadataError(.invalidRequest, "the filter has more than one \(type)")
            }
            switch (matchType, match) {
            case (0, let name?) where type == QuotaEntity.ipType:
                wanted.append((type, .named(ClientIdentity.host(ofAddress: name) ?? name)))
            case (0, let name?): wanted.append((type, .named(name)))
            case (1, nil): wanted.append((type, .default))
            case (2, nil): wanted.append((type, nil))
            default:
                throw MetadataError(
                    .invalidRequest,
                    "the match type must be 0 with a name, or 1 or 2 without one"
                )
            }
        }
        guard wanted.count == 1 || !wanted.contains(where: { $0.type == QuotaEntity.ipType }) else {
            throw MetadataError(.invalidRequest, "ip cannot be combined with user or client-id")
        }
    }

    package func matches(_ entity: QuotaEntity) -> Bool {
        (!isStrict || entity.components.count == wanted.count)
            && wanted.allSatisfy { type, name in
                entity.part(type) != .absent && (name == nil || entity.part(type) == name)
            }
    }
}
