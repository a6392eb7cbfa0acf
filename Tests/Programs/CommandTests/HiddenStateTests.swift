import Arguments
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import chronik

struct HiddenStateTests {
    @Test(arguments: [false, true])
    func `a broker that does not list its groups gets a warning`(refuses: Bool) throws {
        let (brokers, terminal) = (MockBrokers(), RecordingTerminal())
        brokers.script = { call in
            guard refuses, call.api == .listGroups, call.node == 1 else { return nil }
            var response = ListGroupsResponse()
            response.errorCode = ErrorCode.clusterAuthorizationFailed.rawValue
            return .message(response)
        }
        try brokers.onClient { platform in
            let words = ["topic", "list", "--brokers", "n0:9092"]
            guard case .run(let arguments) = try Program(ChronikProgram.commands.spec).parse(words)
            else { throw CommandError("\(words) is no command") }
            let context = CommandContext(
                arguments: arguments,
                environment: ["HOME": "/home"],
                platform: platform,
                output: Output(format: .json, terminal: terminal),
                interrupt: Interrupt()
            )
            let source = BatchClient(context, try await context.connect())
            _ = try await HiddenState(at: source, topics: NameFilter(), groups: NameFilter())
        }
        expectEqual(terminal.text(of: .error).contains("may go unnoticed"), refuses)
    }
}
