import Admin
import KafkaWire
import NodeClient

/// The operations of the HTTP port; docs/reference/http-openapi.json describes them.
enum Route: String, CaseIterable {
    case root = "GET /"
    case brokers = "GET /brokers"
    case topics = "GET /topics"
    case topic = "GET /topics/{topic}"
    case partitions = "GET /topics/{topic}/partitions"
    case partition = "GET /topics/{topic}/partitions/{partition}"
    case offsets = "GET /topics/{topic}/partitions/{partition}/offsets"
    case clusters = "GET /v3/clusters"
    case cluster = "GET /v3/clusters/{cluster}"
    case produce = "POST /topics/{topic}"
    case produceToPartition = "POST /topics/{topic}/partitions/{partition}"
    case produceV3 = "POST /v3/clusters/{cluster}/topics/{topic}/records"
    case read = "GET /topics/{topic}/partitions/{partition}/records"
    case events = "GET /topics/{topic}/events"
    case receive = "POST /queues/{group}/receive"
    case acknowledge = "POST /queues/{group}/acknowledge"
    case createConsumer = "POST /consumers/{group}"
    case deleteConsumer = "DELETE /consumers/{group}/instances/{instance}"
    case subscribe = "POST /consumers/{group}/instances/{instance}/subscription"
    case subscription = "GET /consumers/{group}/instances/{instance}/subscription"
    case unsubscribe = "DELETE /consumers/{group}/instances/{instance}/subscription"
    case assign = "POST /consumers/{group}/instances/{instance}/assignments"
    case assignments = "GET /consumers/{group}/instances/{instance}/assignments"
    case poll = "GET /consumers/{group}/instances/{instance}/records"
    case commit = "POST /consumers/{group}/instances/{instance}/offsets"
    case committed = "GET /consumers/{group}/instances/{instance}/offsets"
    case seek = "POST /consumers/{group}/instances/{instance}/positions"
    case seekToBeginning = "POST /consumers/{group}/instances/{instance}/positions/beginning"
    case seekToEnd = "POST /consumers/{group}/instances/{instance}/positions/end"
    case catalogConfig = "GET /iceberg/v1/config"
    case namespaces = "GET /iceberg/v1/namespaces"
    case namespace = "GET /iceberg/v1/namespaces/{namespace}"
    case namespaceExists = "HEAD /iceberg/v1/namespaces/{namespace}"
    case tables = "GET /iceberg/v1/namespaces/{namespace}/tables"
    case table = "GET /iceberg/v1/namespaces/{namespace}/tables/{table}"
    case tableExists = "HEAD /iceberg/v1/namespaces/{namespace}/tables/{table}"

    /// The label of a route's metrics.
    enum Kind: String, CaseIterable {
        case metadata, produce, read, events, receive, acknowledge, consumer, catalog
    }

    /// A route, and the segments of a request's path that stand for its variables.
    struct Match {
        let route: Route
        var topic = "", partition = "", cluster = "", group = "", instance = ""
        var namespace = "", table = ""
    }

    private static let patterns = allCases.map { route in
        let words = route.rawValue.split(separator: " ")
        let segments = words[1].split(separator: "/").map(String.init)
        return (route: route, method: String(words[0]), segments: segments)
    }

    var kind: Kind {
        switch self {
        case .root, .brokers, .topics, .topic, .partitions, .partition, .offsets, .clusters,
            .cluster:
            .metadata
        case .produce, .produceToPartition, .produceV3: .produce
        case .read: .read
        case .events: .events
        case .receive: .receive
        case .acknowledge: .acknowledge
        case .catalogConfig, .namespaces, .namespace, .namespaceExists, .tables, .table,
            .tableExists:
            .catalog
        default: .consumer
        }
    }

    static func match(_ method: String, _ segments: [String]) throws(ProxyError) -> Match {
        var methods: [String] = []
        for pattern in patterns where pattern.segments.count == segments.count {
            let pairs = zip(pattern.segments, segments)
            guard pairs.allSatisfy({ $0.utf8.first == UInt8(ascii: "{") || $0 == $1 }) else {
                continue
            }
            guard pattern.method == method else {
                methods.append(pattern.method)
                continue
            }
            var match = Match(route: pattern.route)
            for (name, value) in pairs {
                switch name {
                case "{topic}": match.topic = value.asWireString
                case "{group}": match.group = value.asWireString
                case "{partition}": match.partition = value
                case "{cluster}": match.cluster = value
                case "{instance}": match.instance = value
                case "{namespace}": match.namespace = value
                case "{table}": match.table = value.asWireString
                default: break
                }
            }
            return match
        }
        if segments.first == CatalogError.pathRoot {
            throw CatalogRoutes.refusal(of: method, at: segments)
        }
        guard methods.isEmpty else {
            throw ProxyError(.badMethod, "this path takes \(methods.joined(separator: " or "))")
        }
        throw ProxyError(
            .noRoute,
            "no such path; paths begin with /topics, /queues, /consumers, /brokers, /iceberg or /v3/clusters"
        )
    }
}
