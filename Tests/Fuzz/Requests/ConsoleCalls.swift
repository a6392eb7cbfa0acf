import Bytes
import ClusterMetadata
import FuzzDriver
import JSONParsing
import KafkaProtocol
import KafkaWire
import Platform
import Security
import ShareDelivery

@testable import Broker
@testable import ClientWorkarounds
@testable import Links
@testable import NodeClient
@testable import NodeCore
@testable import Operations

/// Node calls in a client's name, and the console's JSON: what is accepted survives a round trip.
enum ConsoleCalls {
    /// The first byte of an input for this target.
    static let kind: UInt8 = 4

    static func check(_ payload: ByteSlice) {
        // Text that is not UTF-8 grows when it is repaired, and may then be cut.
        guard payload.count < 20_000 else { return }
        if let request = try? ForwardedRequest(decoding: payload) {
            require((try? ForwardedRequest(decoding: request.encoded())) == request, "\(request)")
        }
        if let request = try? ForwardedGroupRequest(decoding: payload) {
            let again = try? ForwardedGroupRequest(decoding: request.encoded())
            require(again == request, "\(request)")
        }
        if let (client, request) = try? ForwardedClient.split(payload), let client {
            let again = try? ForwardedClient.split(client.prepended(to: request))
            require(again?.client == client && again?.request == request, "\(client)")
            if let command = try? MetadataCommand(decoding: request) {
                require((try? MetadataCommand(decoding: command.encoded())) != nil, "\(command)")
            }
        }
        if let activity = try? NodeActivity(decoding: payload) {
            require((try? NodeActivity(decoding: activity.encoded())) == activity, "\(activity)")
        }
        if let samples = try? ErrorSample.list.decode(payload) {
            let kinds = ErrorHistory(of: [samples], among: 1).mostFrequent
            require(kinds.count <= ErrorSample.maxKinds, "\(samples)")
        }
        if let traffic = try? BilledTraffic.layout.decode(payload) {
            let text = BilledTraffic(sumOf: [traffic, traffic]).json.text
            require((try? JSONReader.parse(text[...])) != nil, "\(text) is not JSON")
        }
        if let call = try? MirrorCall(decoding: payload) {
            require((try? MirrorCall(decoding: call.encoded())) == call, "\(call)")
        }
        if let report = try? NodeMirrorReport(decoding: payload) {
            require((try? NodeMirrorReport(decoding: report.encoded())) == report, "\(report)")
        }
        if let imports = try? PositionImporter.call.request.decode(payload) {
            require(
                (try? PositionImporter.call.request.decode(
                    PositionImporter.call.request.encode(imports)
                )) == imports,
                "\(imports)"
            )
        }
        if let asked = try? WaitingJobsCall.Request(decoding: payload) {
            require((try? WaitingJobsCall.Request(decoding: asked.encoded())) == asked, "\(asked)")
        }
        if let found = try? WaitingJobsCall.Response(decoding: payload) {
            require((try? WaitingJobsCall.Response(decoding: found.encoded())) == found, "\(found)")
        }
        DeliveryCalls.check(payload)
        PositionCalls.check(payload)
        _ = BatchFingerprint(payload)
        for format in PayloadFormat.allCases {
            guard let text = try? format.text(of: payload), format == .protobuf else { continue }
            let parsed = try? ExactJSON(parsing: Array(text.utf8), maxDepth: 200)
            require(parsed != nil, "\(text) is not JSON")
        }
        if let value = try? JSONReader.parse(String(decoding: payload.array, as: UTF8.self)[...]) {
            require((try? JSONReader.parse(value.text[...])) != nil, "\(value.text) is not JSON")
            if let difference = Difference(json: value) {
                require(Difference(json: difference.json) == difference, "\(difference)")
            }
        }
    }

    static var seeds: [FuzzProgram.Seed] {
        let client = ClientIdentity(principal: Principal(user: "u"), host: "::1", listener: "admin")
        let request = ForwardedRequest(from: client, frame: ByteSlice([0, 1, 0, 12]))
        let groupRequest = ForwardedGroupRequest(
            principal: client.principal,
            peer: "[::1]:1",
            listener: "PLAINTEXT",
            frame: ByteSlice([0, 9, 0, 8])
        )
        var activity = NodeActivity()
        activity.samples = [
            .init(time: 5_000, bytesIn: 1, bytesOut: 2, recordsIn: 3, median: 4, p99: 5)
        ]
        var policy = NodePolicy()
        (policy.wanted.protections, policy.waived) = ([.acls], [.login])
        policy.wanted.exemptions.superUsers = [client.principal]
        let command = MetadataCommand(.security(.declare(policy, node: 1, epoch: 2, members: 3)))
        let forwarded = ForwardedClient(node: 1, identity: client).prepended(to: command.encoded())
        let difference = Difference(.topic, "a", .loses, .decision, "d", remedy: "r")
        let terms = PromotionTerms(startedAt: 1, isWholeLink: true, accepted: ["topic:b"])
        let cancel = MetadataCommand(
            .link(.promotion(linkID: .zero, terms.cancelled(by: [difference]), []))
        )
        let cancellation = ForwardedClient(node: 1, identity: client).prepended(
            to: cancel.encoded()
        )
        let jobsRequest = WaitingJobsCall.Request(group: "g", groupID: 7, limit: 50)
        let jobs = WaitingJobsCall.Response(
            .none,
            jobs: [WaitingJob(offset: 3, due: 9, deliveries: 1, reason: .backoff)]
        )
        return [
            ("waiting-jobs-request", [kind] + jobsRequest.encoded().array),
            ("waiting-jobs", [kind] + jobs.encoded().array),
            ("forwarded-command", [kind] + forwarded.array),
            ("forwarded-promotion", [kind] + cancellation.array),
            ("link-difference", [kind] + difference.json.text.utf8),
            ("group-request", [kind] + groupRequest.encoded().array),
            ("console-request", [kind] + request.encoded().array),
            ("console-protobuf", [kind, 8, 150, 1, 18, 4, 10, 2, 104, 105, 29, 0, 0, 192, 63]),
            ("console-activity", [kind] + activity.encoded().array),
            (
                "console-body",
                [kind] + #"{"user":"\ud83d\ude00","partitions":[1,2e0],"dry_run":true}"#.utf8
            ),
        ] + (DeliveryCalls.seeds + PositionCalls.seeds).map { ($0.name, [kind] + $0.payload) }
            + seedsWithGroups(of: client, command: command)
    }

    private static func seedsWithGroups(
        of client: ClientIdentity,
        command: MetadataCommand
    ) -> [FuzzProgram.Seed] {
        var member = client
        member.groups = ["a", "staff"].map(Principal.init(group:))
        let forwarded = ForwardedClient(node: 1, identity: member).prepended(to: command.encoded())
        let request = ForwardedRequest(from: member, frame: ByteSlice([0, 1, 0, 12]))
        let groupRequest = ForwardedGroupRequest(
            principal: member.principal,
            groups: member.groups,
            peer: "[::1]:1",
            listener: "PLAINTEXT",
            frame: ByteSlice([0, 9, 0, 8])
        )
        return [
            ("forwarded-command-with-groups", [kind] + forwarded.array),
            ("console-request-with-groups", [kind] + request.encoded().array),
            ("group-request-with-groups", [kind] + groupRequest.encoded().array),
        ]
    }
}
