import Arguments
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator

@testable import chronik

/// Three brokers that differ from Chronik's as Kafka's do; topic `t` has one partition, on broker 0.
///
/// The controller acknowledges a change a second before the brokers show it, and a broker takes no
/// other broker's configuration.
final class MockKafka: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    struct State: Equatable {
        /// By resource type and name, as in `4/0`.
        var configs: [String: [String: String]] = [:]
        var quotas: [String: Double] = [:]
        var replicas: [Int32] = [0]
        var target: [Int32]?
    }

    var down: Set<Int32> = []
    var deniesConfigChanges = false
    /// What happens when a move has run for three seconds.
    var endOfMove: (inout State) -> Void = { $0.replicas = $0.target ?? [] }
    private(set) var history: [(time: Int64, state: State)]
    private var moveEnd = Int64.max
    private let brokers = MockBrokers()

    init(_ state: State = State()) {
        history = [(.min, state)]
        brokers.script = { [unowned self] call in
            down.contains(call.node) ? .raw([]) : try respond(to: call).map { .message($0) }
        }
    }

    /// As the controller has it.
    private(set) var state: State {
        get { history[history.count - 1].state }
        set { history.append((brokers.now, newValue)) }
    }

    private var replayed: State {
        history.last { $0.time <= brokers.now - .seconds(1) }?.state ?? state
    }

    /// Runs a command line, and returns what it printed.
    @discardableResult
    func chronik(
        _ line: String,
        on terminal: RecordingTerminal = RecordingTerminal()
    ) throws -> (output: String, notes: String) {
        let words = (line + " --brokers n0:9092").split(separator: " ").map(String.init)
        try brokers.onClient { platform in
            guard case .run(let arguments) = try Program(ChronikProgram.commands.spec).parse(words),
                let command = ChronikProgram.commands.command(at: arguments.command[...])
            else { throw CommandError("\(words) is no command") }
            try await command.run(
                CommandContext(
                    arguments: arguments,
                    environment: ["HOME": "/home"],
                    platform: platform,
                    output: Output(format: .json, terminal: terminal),
                    interrupt: Interrupt()
                )
            )
        }
        return (terminal.text(of: .output), terminal.text(of: .error))
    }

    private func respond(to call: MockBrokers.Call) throws -> (any KafkaMessage)? {
        if brokers.now >= moveEnd {
            moveEnd = .max
            endOfMove(&state)
            state.target = nil
        }
        switch call.api {
        case .metadata: return metadata()
        case .describeLogDirs: return DescribeLogDirsResponse()
        case .describeConfigs:
            return describe(try call.request(DescribeConfigsRequest.self), at: call.node)
        case .incrementalAlterConfigs:
            return alter(try call.request(IncrementalAlterConfigsRequest.self), at: call.node)
        case .listPartitionReassignments: return reassignments()
        case .alterPartitionReassignments:
            let request = try call.request(AlterPartitionReassignmentsRequest.self)
            let target = request.topics[0].partitions[0].replicas ?? []
            state.replicas = (target + state.replicas).distinct
            (state.target, moveEnd) = (target, brokers.now + .seconds(3))
            return AlterPartitionReassignmentsResponse()
        case .alterClientQuotas:
            for change in try call.request(AlterClientQuotasRequest.self).entries[0].ops {
                state.quotas[change.key] = change.remove ? nil : change.value
            }
            var response = AlterClientQuotasResponse()
            response.entries = [.init()]
            return response
        case .describeClientQuotas: return quotas()
        default: return nil
        }
    }

    private func metadata() -> MetadataResponse {
        var response = MetadataResponse()
        response.brokers = Set<Int32>([0, 1, 2]).subtracting(down).sorted().map {
            var broker = MetadataResponse.MetadataResponseBroker()
            (broker.nodeId, broker.host, broker.port) = ($0, "n\($0)", 9092)
            return broker
        }
        response.topics = [.init()]
        (response.topics[0].name, response.topics[0].partitions) = ("t", [.init()])
        response.topics[0].partitions[0].replicaNodes = replayed.replicas
        return response
    }

    private func reassignments() -> ListPartitionReassignmentsResponse {
        var response = ListPartitionReassignmentsResponse()
        guard let target = state.target else { return response }
        response.topics = [.init()]
        (response.topics[0].name, response.topics[0].partitions) = ("t", [.init()])
        response.topics[0].partitions[0].replicas = state.replicas
        response.topics[0].partitions[0].removingReplicas = state.replicas.filter {
            !target.contains($0)
        }
        return response
    }

    private func quotas() -> DescribeClientQuotasResponse {
        var entry = DescribeClientQuotasResponse.EntryData()
        entry.entity = [.init()]
        (entry.entity[0].entityType, entry.entity[0].entityName) = ("user", "alice")
        entry.values = replayed.quotas.map { key, number in
            var value = DescribeClientQuotasResponse.ValueData()
            (value.key, value.value) = (key, number)
            return value
        }
        var response = DescribeClientQuotasResponse()
        response.entries = [entry]
        return response
    }

    private func refusal(_ type: Int8, _ name: String, at node: Int32) -> (Int16, String?) {
        guard type == 4, name != "\(node)" else { return (0, nil) }
        return (ErrorCode.invalidRequest.rawValue, "Unexpected broker id, expected \(node)")
    }

    private func describe(
        _ request: DescribeConfigsRequest,
        at node: Int32
    ) -> DescribeConfigsResponse {
        var response = DescribeConfigsResponse()
        response.results = request.resources.map { resource in
            let (type, name) = (resource.resourceType, resource.resourceName)
            var result = DescribeConfigsResponse.DescribeConfigsResult()
            (result.resourceType, result.resourceName) = (type, name)
            (result.errorCode, result.errorMessage) = refusal(type, name, at: node)
            guard result.errorCode == 0 else { return result }
            let own = replayed.configs["\(type)/\(name)"] ?? [:]
            result.configs = (resource.configurationKeys ?? ["min.cleanable.dirty.ratio"]).map {
                var entry = DescribeConfigsResponse.DescribeConfigsResourceResult()
                (entry.name, entry.value) = ($0, own[$0] ?? "0.5")
                entry.configSource = own[$0] == nil ? 5 : type / 2
                return entry
            }
            return result
        }
        return response
    }

    private func alter(
        _ request: IncrementalAlterConfigsRequest,
        at node: Int32
    ) -> IncrementalAlterConfigsResponse {
        var response = IncrementalAlterConfigsResponse()
        response.responses = request.resources.map { resource in
            let (type, name) = (resource.resourceType, resource.resourceName)
            var result = IncrementalAlterConfigsResponse.AlterConfigsResourceResponse()
            (result.resourceType, result.resourceName) = (type, name)
            (result.errorCode, result.errorMessage) = refusal(type, name, at: node)
            if deniesConfigChanges {
                result.errorCode = ErrorCode.clusterAuthorizationFailed.rawValue
            }
            guard result.errorCode == 0 else { return result }
            var own = state.configs["\(type)/\(name)"] ?? [:]
            for config in resource.configs {
                // Kafka describes the parsed value.
                own[config.name] = config.value == "0.250" ? "0.25" : config.value
            }
            state.configs["\(type)/\(name)"] = own.isEmpty ? nil : own
            return result
        }
        return response
    }
}
