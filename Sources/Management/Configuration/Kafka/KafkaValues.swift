import Platform

/// Maps values that Kafka accepts, and a setting's type does not, to their equivalents here.
enum KafkaValues {
    private static let int = Int(Int32.max)

    /// Kafka's lowest value, and our range; a number outside our range is clamped to it.
    static let ranges: [String: (least: Int, ours: ClosedRange<Int>)] = [
        "connections.max.idle.ms": (.min, -1...int),
        "connections.max.reauth.ms": (.min, 0...Int.max),
        "group.initial.rebalance.delay.ms": (.min, 0...int),
        "group.max.session.timeout.ms": (.min, 1...int),
        "group.min.session.timeout.ms": (.min, 1...int),
        "log.cleaner.backoff.ms": (0, 0...int),
        "log.cleaner.dedupe.buffer.size": (.min, 1024...Int.max),
        "log.retention.bytes": (.min, -1...Int.max),
        "log.retention.check.interval.ms": (1, 1...int),
        "log.retention.hours": (.min, -1...int),
        "log.retention.minutes": (.min, -1...int),
        "log.retention.ms": (.min, -1...Int.max),
        "max.connections": (0, 1...int),
        "max.incremental.fetch.session.cache.slots": (0, 0...1_000_000),
        "num.partitions": (1, 1...100_000),
        "offset.metadata.max.bytes": (.min, 0...int),
        "offsets.retention.check.interval.ms": (1, 1...int),
        "offsets.topic.num.partitions": (1, 1...100_000),
        "sasl.oauthbearer.clock.skew.seconds": (0, 0...86_400),
        "sasl.oauthbearer.jwks.endpoint.refresh.ms": (1, 1_000...int),
        "sasl.server.max.receive.size": (0, 1...int),
        "socket.request.max.bytes": (1, 1024...int),
        "transaction.state.log.num.partitions": (1, 1...100_000),
    ]

    /// Whether the value says that the key is not set.
    static func isUnset(_ value: String, for key: String) -> Bool {
        key == "node.id" && value.unquoted == "-1"
    }

    static func equivalent(of value: String, for key: String, on machine: Machine) -> String? {
        switch key {
        case "log.cleanup.policy", "group.consumer.assignors":
            return distinct(value.listItems) { $0 }.joined(separator: ",")
        case "listener.security.protocol.map": return map(value.uppercased().listItems)
        case "max.connections.per.ip.overrides":
            return map(
                value.listItems.flatMap { item -> [String] in
                    let host = name(of: item)
                    let addresses = machine.addresses(host.trimmed)
                    return addresses.isEmpty
                        ? [item] : addresses.map { "\($0)\(item.dropFirst(host.count))" }
                }
            )
        default:
            let range = ranges.first { key == $0.key || key.hasSuffix("." + $0.key) }?.value
            guard let range, let number = Int(value), number >= range.least else { return nil }
            return "\(min(max(number, range.ours.lowerBound), range.ours.upperBound))"
        }
    }

    /// Kafka 3 applies the older key to both limits of a timestamp, where they are not set.
    static func timestampLimits(in keys: KafkaOnlyKeys) -> SettingSource {
        var source = SettingSource(dialect: .kafka)
        guard let old = keys.entry("log.message.timestamp.difference.max.ms") else { return source }
        for side in ["before", "after"] {
            let key = "log.message.timestamp.\(side).max.ms"
            source.add(key, old.value, name: old.name, origin: old.origin)
        }
        source.usedKeys = [old.key]
        return source
    }

    /// Of `NAME:VALUE` items with the same name, the last one wins.
    private static func map(_ items: [String]) -> String {
        distinct(items.reversed(), by: name(of:)).reversed().joined(separator: ",")
    }

    private static func name(of item: String) -> String {
        String(item[..<(item.lastIndex(of: ":") ?? item.endIndex)])
    }

    private static func distinct(_ items: [String], by key: (String) -> String) -> [String] {
        var seen: Set<String> = []
        return items.filter { seen.insert(key($0)).inserted }
    }
}
