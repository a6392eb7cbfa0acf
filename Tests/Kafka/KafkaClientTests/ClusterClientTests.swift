import Authentication
import Bytes
import Cryptography
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import TestSupport
import Testing

struct ClusterClientTests {
    let brokers = MockBrokers()
    let first = SocketAddress(host: "n0", port: 9092)

    private func failureOfMetadata() -> ClientError? {
        #expect(throws: ClientError.self) { try brokers.run { try await $0.metadata() } }
    }

    @Test func `the highest common version is used, and none is an error`() throws {
        brokers.maxVersions[.metadata] = 6
        _ = try brokers.run { try await $0.metadata() }
        expectEqual(brokers.calls(of: .metadata).map(\.version), [6])
        brokers.maxVersions[.metadata] = 3
        expectEqual(failureOfMetadata()?.description.contains("in versions 0...3"), true)
    }

    @Test func `a bootstrap address that refuses is passed over`() throws {
        try expectEqual(
            brokers.run(bootstrap: [1, 9092]) { try await $0.metadata() }.brokers.count,
            3
        )
    }

    @Test func `a request follows the controller`() throws {
        brokers.script = { [brokers] call in
            guard call.api == .listGroups, call.node == 0 else { return nil }
            brokers.leader = 2
            var response = ListGroupsResponse()
            response.errorCode = ErrorCode.notController.rawValue
            return .message(response)
        }
        let response = try brokers.run {
            try await $0.send(ListGroupsRequest(), to: .controller) { [$0.errorCode] }
        }
        expectEqual(response.errorCode, 0)
        expectEqual(brokers.calls(of: .listGroups).map(\.node), [0, 2])
    }

    @Test(arguments: [Int16(3), 4]) func `a coordinator is found in either form`(
        version: Int16
    ) throws {
        brokers.maxVersions[.findCoordinator] = version
        brokers.script = { call in
            guard call.api == .findCoordinator else { return nil }
            var response = FindCoordinatorResponse()
            var entry = FindCoordinatorResponse.Coordinator()
            (entry.key, entry.nodeId, entry.host, entry.port) = ("g", 1, "n1", 9092)
            if version == 4 {
                response.coordinators = [entry]
            } else {
                (response.nodeId, response.host, response.port) = (1, "n1", 9092)
            }
            return .message(response)
        }
        _ = try brokers.run { try await $0.send(ListGroupsRequest(), to: .group("g")) }
        expectEqual(brokers.calls(of: .listGroups).map(\.node), [1])
    }

    @Test func `an unresponsive broker times out without holding back the others' results`() throws
    {
        brokers.script = { $0.api == .listGroups && $0.node == 1 ? .noResponse : nil }
        let results = try brokers.run { cluster in
            await cluster.send(
                each: (0..<40).map { (ListGroupsRequest(), .broker($0 == 5 ? 1 : 2)) }
            )
        }
        let unresponsive = ClientError.timedOut(
            SocketAddress(host: "n1", port: 9092),
            request: .listGroups
        )
        expectEqual(results, (0..<40).map { $0 == 5 ? .failure(unresponsive) : .success(.init()) })
    }

    @Test func `other protocols, a cut response and a huge one are named`() {
        let cases: [([UInt8], ClientError)] = [
            (Array("HTTP/1.1 400".utf8), .wrongProtocol(first, .http)),
            ([0x15, 3, 3, 0, 2, 2, 70], .wrongProtocol(first, .tls)),
            ([0, 0, 0, 9, 0], .disconnected(first, request: .apiVersions)),
            ([0, 0, 0, 4, 0, 0, 0, 9], .malformedResponse("response 9 to request 1")),
            (
                [0x7f, 0, 0, 0],
                .malformedResponse(
                    "n0:9092 announces a response of 2130706432 bytes; the limit is 1048576"
                )
            ),
        ]
        for (bytes, expected) in cases {
            brokers.script = { _ in .raw(bytes) }
            expectEqual(failureOfMetadata(), expected)
        }
        expectEqual(brokers.calls.count, cases.count, "a first contact is not retried")
    }

    @Test func `damaged metadata gives routes or an error`() throws {
        var writer = ByteWriter()
        try brokers.run { try await $0.metadata() }.encode(into: &writer, version: 13)
        let intact = writer.finishContiguous().array
        brokers.settings.retryTimeout = 0
        var failures = 0
        for place in intact.indices {
            var damaged = intact
            damaged[place] ^= 0xff
            brokers.script = { $0.api == .metadata ? .body(damaged) : nil }
            let leader = Destination.leader(TopicPartition(topic: "t", partition: 0))
            do {
                _ = try brokers.run { try await $0.address(of: leader) }
            } catch is ClientError {
                failures += 1
            }
        }
        #expect((1..<intact.count).contains(failures))
    }

    @Test func `a response stays intact while its connection is used again`() throws {
        brokers.script = { call in
            guard call.api == .saslAuthenticate else { return nil }
            var response = SaslAuthenticateResponse()
            response.authBytes = try call.request(SaslAuthenticateRequest.self).authBytes
            return .message(response)
        }
        let echoes = try brokers.run { cluster in
            var (request, echoes) = (SaslAuthenticateRequest(), [ByteSlice]())
            for text in ["one", "two"] {
                request.authBytes = ByteSlice(text)
                echoes.append(try await cluster.send(request).authBytes)
            }
            return echoes
        }
        expectEqual(echoes, [ByteSlice("one"), ByteSlice("two")])
        expectEqual(brokers.calls(of: .apiVersions).count, 1)
    }

    @Test func `a broker that cannot sign with the credential is refused`() {
        let nonces = SecureRandom(key: [1])
        brokers.settings.sasl = .scram(.sha256, user: "u", password: [0x70], nonces: nonces)
        brokers.script = { call in
            guard call.api == .saslAuthenticate else { return nil }
            let message = try call.request(SaslAuthenticateRequest.self).authBytes.array
            let nonce = (try? ScramClientFirst(message)).map {
                String(decoding: $0.nonce, as: UTF8.self)
            }
            var response = SaslAuthenticateResponse()
            let forged = "v=" + String(repeating: "A", count: 43) + "="
            response.authBytes = ByteSlice(nonce.map { "r=\($0)x,s=c2FsdA==,i=4096" } ?? forged)
            return .message(response)
        }
        expectEqual(failureOfMetadata()?.description.contains("signature is wrong"), true)
        #expect(brokers.calls(of: .metadata).isEmpty)
    }
}
