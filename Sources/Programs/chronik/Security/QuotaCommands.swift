import Arguments
import ClusterMetadata
import KafkaClient
import KafkaMessages
import Platform
import Security

extension QuotaKey {
    /// The keys in the order of the command's columns and help.
    fileprivate static let listed: [Self] = [
        .producerByteRate, .consumerByteRate, .requestPercentage, .controllerMutationRate,
        .connectionCreationRate,
    ]

    fileprivate func cell(_ value: Double?) -> Cell {
        guard let value else { return .none }
        guard let whole = Int64(exactly: value) else {
            return Cell(text: "\(value)", json: .number(value))
        }
        return countsBytes ? .size(whole) : .integer(whole)
    }
}

/// The subject of a quota: a user, a client id, both, or an address, each by name or as the
/// default.
struct QuotaEntity: Hashable {
    private static let types = ["user", "client-id", "ip"]
    private static let options = types.map { type in
        (
            type: type, named: Option("--\(type)", .wireName("NAME"), "This \(type)."),
            fallback: Flag("--default-\(type)", "Each \(type) without a quota of its own.")
        )
    }
    static let parameters = options.flatMap { [$0.named, $0.fallback] as [any Parameter] }

    /// The name per entity type; `nil` is the default.
    private var names: [String: String?] = [:]

    init(_ arguments: ParsedArguments) throws(CommandError) {
        for (type, named, fallback) in Self.options {
            var given: [String?] = arguments.all(named)
            if arguments[fallback] { given.append(nil) }
            guard given.count <= 1 else { throw .usage("a quota has only one \(type)") }
            if let name = given.first { names.updateValue(name, forKey: type) }
        }
        // The cluster lists an address in one spelling.
        if let given = names["ip"] ?? nil, let host = ClientIdentity.host(ofAddress: given) {
            names["ip"] = host
        }
        guard !names.isEmpty else {
            let all = Self.parameters.map(\.spec.name).joined(separator: ", ")
            throw .usage(
                "a quota needs a user, a client id or an ip",
                remedy: "add one or two of \(all)"
            )
        }
    }

    private init(_ parts: [DescribeClientQuotasResponse.EntityData]) {
        names = Dictionary(parts.map { ($0.entityType, $0.entityName) }) { $1 }
    }

    static func all(
        in cluster: ClusterClient
    ) async throws(ClientError) -> [Self: [QuotaKey: Double]] {
        let response = try await cluster.send(DescribeClientQuotasRequest(), to: .controller) {
            [$0.errorCode]
        }
        try ClientError.check(response.errorCode, "quotas", message: response.errorMessage)
        var quotas: [Self: [QuotaKey: Double]] = [:]
        for entry in response.entries ?? [] {
            for value in entry.values {
                guard let key = QuotaKey(rawValue: value.key) else { continue }
                quotas[Self(entry.entity), default: [:]][key] = value.value
            }
        }
        return quotas
    }

    static func table(_ quotas: [Self: [QuotaKey: Double]]) -> Table {
        // Scripts may read the columns by position, so those of an address come last.
        let keys = QuotaKey.listed.filter { $0 != .connectionCreationRate }
        let rate = QuotaKey.connectionCreationRate
        let rows = quotas.sorted { $0.key.sortKey < $1.key.sortKey }.map {
            entity,
            values -> [Cell] in
            let client: [Cell] = [entity.cell("user"), entity.cell("client-id")]
            let address: [Cell] = [entity.cell("ip"), rate.cell(values[rate])]
            return client + keys.map { $0.cell(values[$0]) } + address
        }
        let names: [String] = keys.map(\.rawValue)
        return Table(["user", "client_id"] + names + ["ip", rate.rawValue], rows: rows)
    }

    private var sortKey: (String, String, String) {
        (cell("user").text, cell("client-id").text, cell("ip").text)
    }

    /// Sets the values, or removes those that are `nil`, and prints the entity's quotas.
    func alter(
        _ changes: [(key: QuotaKey, value: Double?)],
        in cluster: ClusterClient,
        _ context: CommandContext
    ) async throws {
        let request = AlterClientQuotasRequest(
            entity: names.sorted { $0.key < $1.key }.map { ($0.key, $0.value) },
            changes.map { ($0.key.rawValue, $0.value) }
        )
        let response = try await cluster.send(request, to: .controller) {
            $0.entries.map(\.errorCode)
        }
        guard let result = response.entries.first else {
            throw ClientError.malformedResponse("AlterClientQuotas without the entity")
        }
        try ClientError.check(result.errorCode, "the quota", message: result.errorMessage)
        let quotas = try await context.readBack {
            try await Self.all(in: cluster)[self] ?? [:]
        } until: { quotas in
            changes.allSatisfy { quotas[$0.key] == $0.value }
        }
        context.output.print(sentence(on: quotas), json: Self.table([self: quotas]).json)
    }

    private func sentence(on quotas: [QuotaKey: Double]) -> String {
        let parts = Self.types.compactMap { type -> String? in
            guard let name = names[type] else { return nil }
            return name.map { "\(type) \($0.wireText)" } ?? "the default \(type)"
        }
        let subject = parts.joined(separator: " with ")
        let values = QuotaKey.listed.filter { quotas[$0] != nil }.map {
            "\($0.rawValue) is \($0.cell(quotas[$0]).text)"
        }
        return values.isEmpty
            ? "No quota is set for \(subject)." : "For \(subject), \(andList(values))."
    }

    /// In JSON the default is not a string, since any string can be a name.
    private func cell(_ type: String) -> Cell {
        guard let name = names[type] else { return .none }
        return name.map(Cell.name)
            ?? Cell(text: "(default)", json: .object(["default": .bool(true)]))
    }
}

enum QuotaList: Command {
    static let spec = CommandSpec("list", "Lists quotas; rates are per second and node.")

    static func run(_ context: CommandContext) async throws {
        context.output.print(QuotaEntity.table(try await QuotaEntity.all(in: context.connect())))
    }
}

enum QuotaSet: Command {
    static let values = Positional(
        ValueKind<(key: QuotaKey, value: Double?)>(
            "KEY=VALUE",
            expected:
                "producer_byte_rate=SIZE, consumer_byte_rate=SIZE, request_percentage=N,"
                + " controller_mutation_rate=N or connection_creation_rate=N, above 0"
        ) { text in
            guard let pair = ValueKind.pair.parse(text), let key = QuotaKey(rawValue: pair.key)
            else {
                return nil
            }
            return key.value(of: pair.value).flatMap { $0.isFinite && $0 > 0 ? (key, $0) : nil }
        },
        count: .oneOrMore,
        "producer_byte_rate or consumer_byte_rate, such as 10MiB; request_percentage;"
            + " controller_mutation_rate; or, for an ip, connection_creation_rate."
    )
    static let spec = CommandSpec(
        "set",
        "Sets quotas.",
        parameters: [values] + QuotaEntity.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let entity = try QuotaEntity(context.arguments)
        try await entity.alter(context.arguments.all(values), in: context.connect(), context)
    }
}

enum QuotaUnset: Command {
    private static let choices = ValueKind.choice(QuotaKey.listed.map { ($0.rawValue, $0) })
    static let keys = Positional(
        ValueKind<QuotaKey>("KEY", expected: choices.expected, completion: choices.completion) {
            QuotaKey(rawValue: $0)
        },
        count: .any,
        "The quotas to remove [all of the entity's]."
    )
    static let spec = CommandSpec(
        "unset",
        "Removes quotas.",
        parameters: [keys] + QuotaEntity.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let entity = try QuotaEntity(context.arguments)
        let cluster = try await context.connect()
        let current = try await QuotaEntity.all(in: cluster)[entity] ?? [:]
        let asked = context.arguments.all(keys)
        let keys = (asked.isEmpty ? QuotaKey.listed : asked.distinct).filter {
            current[$0] != nil
        }
        guard !keys.isEmpty else {
            throw CommandError("there is no such quota", remedy: "see `chronik quota list`")
        }
        try await entity.alter(keys.map { ($0, nil) }, in: cluster, context)
    }
}
