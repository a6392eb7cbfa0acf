import Bytes
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform

/// A client instance as the console shows it.
package struct ClientReport: Equatable, Sendable, BinaryCodable {
    package enum State: UInt8, Sendable, BinaryCodable {
        case pushing, refused, unresponsive, closed
    }

    package struct Value: Equatable, Sendable, BinaryCodable {
        package let key: SeriesKey
        package let isCounter: Bool
        package let value: Double

        package static let layout = Layout(
            { Self(key: SeriesKey(name: $0, topic: $1, attributes: $2), isCounter: $3, value: $4) },
            fields: Field(\.key.name, as: .shortText),
            Field(\.key.topic, as: .shortText),
            Field(\.key.attributes, as: .shortText),
            Field(\.isCounter, as: .nonZero),
            Field(\.value)
        )
    }

    package let id: KafkaUUID
    package let origin: ClientOrigin
    package let state: State
    package let error: ErrorCode
    /// The age of the instance's last push.
    package let ageMilliseconds: Milliseconds
    package let intervalMilliseconds: Int32
    package let seriesCount: Int32
    /// Sorted; empty in a list of all instances.
    package private(set) var values: [Value] = []

    package static let layout = Layout(
        Self.init,
        fields: Field(\.id),
        Field(\.origin, as: origin),
        Field(\.state),
        Field(\.error, as: .anyErrorCode),
        Field(\.ageMilliseconds),
        Field(\.intervalMilliseconds),
        Field(\.seriesCount),
        Field(\.values, as: .list(Value.layout, count: .uint16))
    )

    /// A node's response to a ``ClientMetricsCall``.
    package static let listLayout = Layout<[Self]>.repeated(layout).version(1)

    private static let origin = Layout(
        ClientOrigin.init(clientID:softwareName:softwareVersion:principal:host:port:),
        fields: Field(\.clientID, as: .shortText),
        Field(\.softwareName, as: .shortText),
        Field(\.softwareVersion, as: .shortText),
        Field(\.principal, as: .shortText),
        Field(\.host, as: .shortText),
        Field(\.port)
    )
}

extension ClientReport {
    init(_ id: KafkaUUID, _ instance: ClientTable.Instance, at now: MonotonicTime, withValues: Bool)
    {
        (self.id, origin, error) = (id, instance.origin, instance.error)
        state =
            if instance.phase == .terminated { .closed } else if instance.isOverdue(at: now) {
                .unresponsive
            } else { instance.error == .none ? .pushing : .refused }
        ageMilliseconds = max(0, now - instance.pushedAt).inMilliseconds
        intervalMilliseconds = instance.intervalMilliseconds
        seriesCount = Int32(instance.series.count)
        guard withValues else { return }
        values = instance.series.sorted { $0.key < $1.key }.map {
            Value(key: $0.key, isCounter: $0.value.kind != .gauge, value: $0.value.value)
        }
    }
}

/// Gives the console of any node the instances that push to this one.
///
/// The request is empty for all instances, or the id of one for its values too. Workers encode
/// and decode the response, a ``ClientReport/listLayout``.
package struct ClientMetricsCall: NodeCallHandler {
    package static let call = NodeCall(
        .clientMetrics,
        request: .trailing(KafkaUUID.layout).ignoringTrailingBytes,
        response: .rest
    )

    private let receiver: ClientMetricsReceiver
    private let worker: Worker

    package init(_ receiver: ClientMetricsReceiver, worker: Worker) {
        self.receiver = receiver
        self.worker = worker
    }

    package var routes: [any NodeCallRoute] {
        [Self.call.route { id, _ in await respond(to: id) }]
    }

    package func respond(to id: KafkaUUID?) async -> ByteSlice {
        await worker.run { [receiver] in ClientReport.listLayout.encode(receiver.reports(of: id)) }
    }
}

extension ClientMetricsReceiver {
    /// All instances, or those with one id and their values; sorted.
    func reports(of id: KafkaUUID?) -> [ClientReport] {
        let now = clock.monotonic
        return currentTable(at: now).instances.filter { id == nil || $0.key.id == id }
            .sorted {
                ($0.key.clientID, $0.key.id.high, $0.key.id.low, $0.key.principal)
                    < ($1.key.clientID, $1.key.id.high, $1.key.id.low, $1.key.principal)
            }
            .map { ClientReport($0.key.id, $0.value, at: now, withValues: id != nil) }
    }
}
