// swift-tools-version: 6.2
import PackageDescription

let strict: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
    .treatAllWarnings(as: .error),
]

/// A folder of `Sources` or `Tools`, and of `Tests`.
enum Area: String {
    case base = "Base"
    case raft = "Raft"
    case kafka = "Kafka"
    case storage = "Storage"
    case security = "Security"
    case management = "Management"
    case simulation = "Simulation"
    case programs = "Programs"
    case node = "Node"

    var folder: String { (self == .simulation ? "Tools/" : "Sources/") + rawValue }
}

/// A library module of ours; scripts/check-layers holds it to these modules and theirs.
func module(_ name: String, in area: Area, _ imports: [Target.Dependency] = []) -> Target {
    .target(
        name: name,
        dependencies: imports,
        path: "\(area.folder)/\(name)",
        swiftSettings: strict
    )
}

/// A module of the Raft library, whose interface must not expose an import by accident.
func publicModule(_ name: String, in area: Area, _ imports: [Target.Dependency] = []) -> Target {
    let target = module(name, in: area, imports)
    target.swiftSettings = strict + [.enableUpcomingFeature("InternalImportsByDefault")]
    return target
}

/// What runs for long has jemalloc in it: docs/decisions/0012-c-libraries-and-no-foundation.md.
func program(_ name: String, in root: String = "Sources", _ imports: [Target.Dependency]) -> Target
{
    .executableTarget(
        name: name,
        dependencies: imports + ["CBaseline"],
        path: "\(root)/Programs/\(name)",
        swiftSettings: strict,
        // A sanitizer brings its own allocator.
        linkerSettings: Context.environment["CHRONIK_SANITIZE"] == nil
            ? [.linkedLibrary("jemalloc")] : []
    )
}

func tests(_ name: String, in area: Area, _ imports: [Target.Dependency]) -> Target {
    .testTarget(
        name: name,
        dependencies: imports + ["TestSupport"],
        path: "Tests/\(area.rawValue)/\(name)",
        swiftSettings: strict
    )
}

func systemLibrary(_ name: String, apt: String) -> Target {
    .systemLibrary(name: name, path: "Sources/C/\(name)", providers: [.apt([apt])])
}

/// A fuzz target, of which release builds know nothing: it needs `@testable`, and `CHRONIK_FUZZ` set.
func fuzzer(_ name: String, path: String, _ imports: [Target.Dependency]) -> Target {
    .executableTarget(
        name: name,
        dependencies: imports,
        path: "Tests/Fuzz/\(path)",
        exclude: ["seeds"],
        swiftSettings: strict
    )
}

let package = Package(
    name: "chronik",
    products: [
        .library(name: "Raft", targets: ["Raft", "RaftRuntime", "RaftTransport", "Bytes"]),
        .library(name: "RaftTLS", targets: ["TLS"]),
        .library(name: "RaftTesting", targets: ["RaftTesting"]),
        .executable(name: "chronik", targets: ["chronik"]),
        .executable(name: "chronik-server", targets: ["chronik-server"]),
        .executable(name: "chronik-bench", targets: ["chronik-bench"]),
        .executable(name: "chronik-sim", targets: ["chronik-sim"]),
        .executable(name: "kafka-codegen", targets: ["kafka-codegen"]),
    ],
    targets: [
        systemLibrary("CLibUV", apt: "libuv1-dev"),
        systemLibrary("CISAL", apt: "libisal-dev"),
        systemLibrary("CMicroHTTPD", apt: "libmicrohttpd-dev"),
        .target(name: "CGRPC", path: "Sources/C/CGRPC"),
        .target(name: "CCurl", path: "Sources/C/CCurl"),
        .target(name: "CKerberos", path: "Sources/C/CKerberos"),
        systemLibrary("CJOSE", apt: "libcjose-dev"),
        systemLibrary("CJansson", apt: "libjansson-dev"),
        systemLibrary("CYAML", apt: "libyaml-dev"),
        systemLibrary("CExpat", apt: "libexpat1-dev"),
        systemLibrary("COpenSSL", apt: "libssl-dev"),
        .systemLibrary(
            name: "CCodecs",
            path: "Sources/C/CCodecs",
            providers: [.apt(["zlib1g-dev", "libzstd-dev", "liblz4-dev", "libsnappy-dev"])]
        ),
        .target(
            name: "CBaseline",
            path: "Sources/C/CBaseline",
            linkerSettings: [.linkedLibrary("m")]
        ),
        .target(name: "CLinux", path: "Sources/C/CLinux"),
        .target(name: "CConsoleFiles", path: "Sources/C/CConsoleFiles"),
        .target(name: "CTOML", path: "Sources/C/CTOML"),
        .target(name: "CProtobuf", path: "Sources/C/CProtobuf"),
        .target(name: "CRE2", path: "Sources/C/CRE2", linkerSettings: [.linkedLibrary("re2")]),

        publicModule("Bytes", in: .base),
        publicModule("Platform", in: .base, ["Bytes", "CLibUV", "CISAL", "CLinux"]),
        module("Arguments", in: .base, ["Platform"]),
        module("KafkaWire", in: .kafka, ["Bytes"]),
        module("RecordMessages", in: .kafka, ["KafkaWire"]),
        module("KafkaMessages", in: .kafka, ["RecordMessages"]),
        module("Compression", in: .kafka, ["Bytes", "CCodecs"]),
        module("KafkaProtocol", in: .kafka, ["Platform", "Compression"]),
        module("Cryptography", in: .security, ["Platform", "COpenSSL"]),
        module("JSONParsing", in: .base, ["Platform", "CJansson"]),
        module("YAML", in: .base, ["Platform", "CYAML"]),
        module("ServerDefaults", in: .kafka, ["Security"]),
        module("Patterns", in: .base, ["CRE2"]),
        module("ProtobufWire", in: .base, ["Bytes"]),
        module("Schemas", in: .kafka, ["JSONParsing", "Patterns", "ProtobufWire", "CProtobuf"]),
        module("RecordText", in: .kafka, ["Schemas"]),
        module("SchemaRegistry", in: .kafka, ["Schemas", "Cryptography", "Security"]),
        module("PrincipalMapping", in: .security, ["Patterns"]),
        module("Security", in: .security, ["Platform"]),
        module("KeyStores", in: .security, ["Security", "Cryptography", "COpenSSL"]),
        module("Authentication", in: .security, ["KafkaWire", "Security", "Cryptography"]),
        module("Kerberos", in: .security, ["Authentication", "PrincipalMapping", "CKerberos"]),
        module("KafkaClient", in: .kafka, ["KafkaMessages", "KafkaProtocol", "Authentication"]),
        publicModule("Raft", in: .raft),
        module("RaftScript", in: .simulation, ["Raft", "Platform"]),
        module("RaftSimulation", in: .simulation, ["Raft"]),
        publicModule("WriteAheadLog", in: .storage, ["Platform"]),
        publicModule("RaftRuntime", in: .raft, ["Raft", "WriteAheadLog"]),
        publicModule("RaftTransport", in: .raft, ["RaftRuntime"]),
        module("RaftGRPC", in: .raft, ["RaftRuntime", "CGRPC", "ProtobufWire"]),
        publicModule(
            "TLS",
            in: .security,
            ["KeyStores", "RaftTransport", "COpenSSL", "CLinux"]
        ),
        module("KafkaTLS", in: .kafka, ["KafkaClient", "TLS"]),
        module("HTTP", in: .base, ["Platform", "CCurl"]),
        module("S3", in: .storage, ["HTTP", "CExpat", "Cryptography", "JSONParsing"]),
        module("OIDC", in: .security, ["Authentication", "HTTP", "CJOSE", "JSONParsing"]),
        module("Parquet", in: .storage, ["Compression"]),
        module("TableRows", in: .storage, ["Parquet", "KafkaProtocol", "Schemas"]),
        module("Iceberg", in: .storage, ["TableRows"]),
        module("LogStorage", in: .storage, ["KafkaProtocol"]),
        module("ReplicaPlanning", in: .kafka, ["KafkaProtocol"]),
        module(
            "ClusterMetadata",
            in: .kafka,
            ["KafkaWire", "ReplicaPlanning", "Security", "ServerDefaults", "Patterns"]
        ),
        module(
            "ObjectStorage",
            in: .storage,
            ["LogStorage", "ClusterMetadata", "Cryptography"]
        ),
        module("Coordinators", in: .kafka, ["KafkaMessages", "ClusterMetadata", "Patterns"]),

        // The broker's layers, from the bottom up.
        module("NodeCore", in: .node, ["RaftRuntime", "LogStorage", "Coordinators", "Admin"]),
        module("Partitions", in: .node, ["NodeCore", "ObjectStorage"]),
        module("KafkaServer", in: .node, ["NodeCore", "PrincipalMapping"]),
        module("ClientMetrics", in: .node, ["NodeCore", "ProtobufWire"]),
        module("LogMaintenance", in: .node, ["Partitions"]),
        module("Mirroring", in: .node, ["Partitions", "KafkaClient"]),
        module("WriteCaching", in: .node, ["Partitions"]),
        module("ControlPlane", in: .node, ["Partitions", "RaftTransport"]),
        module("BucketReplication", in: .node, ["ControlPlane"]),
        module("Balancing", in: .node, ["ControlPlane"]),
        module("ShareDelivery", in: .node, ["ControlPlane"]),
        module("PartitionStates", in: .node, ["ShareDelivery", "Mirroring", "WriteCaching"]),
        module("Coordination", in: .node, ["ShareDelivery"]),
        module("Registry", in: .node, ["Arguments", "ControlPlane", "SchemaRegistry"]),
        module("Links", in: .node, ["Coordination", "Mirroring"]),
        module("Backup", in: .node, ["Coordination", "LogMaintenance"]),
        module("Undo", in: .node, ["Backup", "Mirroring"]),
        module("RecordAPIs", in: .node, ["KafkaServer", "ControlPlane"]),
        module("ClientWorkarounds", in: .node, ["RecordAPIs", "Coordination", "KafkaClient"]),
        module("NodeClient", in: .node, ["RecordAPIs", "KafkaClient"]),
        module("HTTPProxy", in: .node, ["Tables", "Coordination", "RecordText"]),
        module("Tables", in: .node, ["NodeClient", "Registry", "Iceberg"]),
        module("KafkaAPIs", in: .node, ["ClientMetrics", "ClientWorkarounds", "Balancing"]),
        module(
            "Operations",
            in: .node,
            [
                "Registry", "ClientMetrics", "Undo", "NodeClient", "WriteCaching", "Balancing",
                "RecordText", "Tables",
            ]
        ),
        module(
            "Broker",
            in: .node,
            [
                "KafkaAPIs", "Operations", "Links", "PartitionStates", "BucketReplication",
                "HTTPProxy",
            ]
        ),

        module("Inspection", in: .management, ["PartitionStates"]),
        module("Admin", in: .management, ["Authentication", "JSONParsing"]),
        module("AdminHTTP", in: .management, ["Admin", "CMicroHTTPD"]),
        module("ConsoleAssets", in: .management, ["CConsoleFiles"]),
        module("Simulator", in: .simulation, ["Platform"]),
        publicModule("RaftTesting", in: .raft, ["RaftTransport", "Simulator"]),
        module("KafkaHistory", in: .simulation, ["KafkaProtocol", "Cryptography", "JSONParsing"]),
        module(
            "ClusterSimulation",
            in: .simulation,
            ["Simulator", "KafkaHistory", "Inspection", "Broker"]
        ),
        module(
            "Configuration",
            in: .management,
            ["S3", "KeyStores", "PrincipalMapping", "CTOML", "Arguments", "ServerDefaults"]
        ),

        program(
            "chronik",
            [
                "KafkaTLS", "Kerberos", "Configuration", "ClusterMetadata", "SchemaRegistry",
                "ConsoleAssets", "YAML", "RecordText",
            ]
        ),
        program(
            "chronik-server",
            [
                "AdminHTTP", "Configuration", "RaftGRPC", "KafkaTLS", "Inspection", "OIDC",
                "Kerberos", "ConsoleAssets", "Broker",
            ]
        ),
        program(
            "chronik-bench",
            in: "Tools",
            ["RaftGRPC", "RaftTransport", "Arguments", "KafkaClient"]
        ),
        program(
            "chronik-sim",
            in: "Tools",
            ["RaftScript", "RaftSimulation", "ClusterSimulation", "Arguments"]
        ),
        .executableTarget(
            name: "kafka-codegen",
            path: "Tools/Programs/kafka-codegen",
            swiftSettings: strict
        ),
        .executableTarget(
            name: "codec-probe",
            dependencies: ["Bytes", "KafkaMessages"],
            path: "Tests/Kafka/CodecProbe",
            swiftSettings: strict
        ),
        .executableTarget(
            name: "schema-probe",
            dependencies: ["Schemas"],
            path: "Tests/Kafka/SchemaProbe",
            swiftSettings: strict
        ),
        .executableTarget(
            name: "replicated-kv",
            dependencies: ["Bytes", "Raft", "RaftRuntime", "RaftTransport"],
            path: "Examples/ReplicatedKV",
            swiftSettings: strict
        ),
        .executableTarget(
            name: "grpc-probe",
            dependencies: [
                "Bytes", "Platform", "Raft", "WriteAheadLog", "RaftRuntime", "RaftGRPC",
            ],
            path: "Tests/Raft/GRPCProbe",
            swiftSettings: strict
        ),

        .target(name: "TestSupport", path: "Tests/Base/TestSupport", swiftSettings: strict),
        tests("TestSupportTests", in: .base, []),
        tests("BytesTests", in: .base, ["Bytes"]),
        tests("PlatformTests", in: .base, ["Platform", "Simulator"]),
        tests("ArgumentsTests", in: .base, ["Arguments"]),
        tests("CommandTests", in: .programs, ["Arguments", "Simulator", "chronik", "KafkaClient"]),
        tests("KafkaClientTests", in: .kafka, ["KafkaClient", "Simulator"]),
        tests("KafkaMessagesTests", in: .kafka, ["KafkaMessages"]),
        tests("KafkaProtocolTests", in: .kafka, ["KafkaMessages", "KafkaProtocol"]),
        tests("SchemasTests", in: .kafka, ["Schemas"]),
        tests("RecordTextTests", in: .kafka, ["RecordText"]),
        tests("SchemaRegistryTests", in: .kafka, ["SchemaRegistry"]),
        tests("JSONParsingTests", in: .base, ["JSONParsing"]),
        tests("PatternsTests", in: .base, ["Patterns"]),
        tests(
            "AuthenticationTests",
            in: .security,
            ["KafkaMessages", "Authentication", "Simulator"]
        ),
        tests("RaftTests", in: .raft, ["Raft", "RaftScript"]),
        tests(
            "RaftSimulationTests",
            in: .simulation,
            ["RaftSimulation", "ClusterSimulation", "chronik-sim"]
        ),
        tests("WriteAheadLogTests", in: .storage, ["WriteAheadLog", "Simulator"]),
        tests("RaftRuntimeTests", in: .raft, ["RaftRuntime", "RaftTesting"]),
        tests("RaftTransportTests", in: .raft, ["RaftTransport", "Simulator", "TLS"]),
        tests("RaftHostTests", in: .raft, ["RaftTesting", "replicated-kv"]),
        tests("RaftGRPCTests", in: .raft, ["RaftGRPC", "grpc-probe"]),
        tests("TLSTests", in: .security, ["PrincipalMapping", "TLS", "COpenSSL"]),
        tests("ParquetTests", in: .storage, ["Parquet"]),
        tests("TableRowsTests", in: .storage, ["TableRows"]),
        tests("IcebergTests", in: .storage, ["Iceberg"]),
        tests("LogStorageTests", in: .storage, ["KafkaMessages", "LogStorage", "Simulator"]),
        tests("ClusterMetadataTests", in: .kafka, ["KafkaMessages", "ClusterMetadata"]),
        tests("ObjectStorageTests", in: .storage, ["KafkaMessages", "ObjectStorage", "Simulator"]),
        tests("CoordinatorsTests", in: .kafka, ["Coordinators"]),
        tests("ClientMetricsTests", in: .node, ["ClientMetrics"]),
        tests("ShareDeliveryTests", in: .node, ["ShareDelivery"]),
        tests("MirroringTests", in: .node, ["Mirroring", "LogMaintenance", "Simulator"]),
        tests("LinksTests", in: .node, ["Links"]),
        tests("BucketReplicationTests", in: .node, ["BucketReplication"]),
        tests("BalancingTests", in: .node, ["Balancing"]),
        tests("TablesTests", in: .node, ["Tables"]),
        tests("BrokerTests", in: .node, ["Broker", "Simulator", "Inspection"]),
        tests("SimulatorTests", in: .simulation, ["Broker", "Simulator", "ClusterSimulation"]),
        tests("KafkaHistoryTests", in: .simulation, ["KafkaHistory"]),
        tests("ClusterSimulationTests", in: .simulation, ["ClusterSimulation"]),
        tests("OIDCTests", in: .security, ["OIDC", "Simulator", "CJOSE", "CJansson"]),
        tests("S3Tests", in: .storage, ["S3", "Simulator"]),
        tests("ConfigurationTests", in: .management, ["Configuration"]),
        tests("AdminTests", in: .management, ["Admin", "AdminHTTP"]),
        tests(
            "BenchTests",
            in: .programs,
            ["Simulator", "Arguments", "chronik-bench", "KafkaClient"]
        ),
    ],
    cxxLanguageStandard: .cxx17
)

if Context.environment["CHRONIK_FUZZ"] != nil {
    package.targets += [
        .target(
            name: "FuzzDriver",
            dependencies: ["Bytes", "Platform"],
            path: "Tests/Fuzz/Driver",
            swiftSettings: strict
        ),
        fuzzer("fuzz-requests", path: "Requests", ["Broker", "Inspection", "FuzzDriver"]),
        fuzzer("fuzz-batches", path: "Batches", ["Mirroring", "FuzzDriver"]),
        fuzzer("fuzz-groups", path: "Groups", ["Coordinators", "FuzzDriver"]),
        fuzzer("fuzz-frames", path: "Frames", ["RaftTransport", "FuzzDriver"]),
        fuzzer("fuzz-tokens", path: "Tokens", ["OIDC", "FuzzDriver"]),
        fuzzer("fuzz-stores", path: "Stores", ["Configuration", "FuzzDriver"]),
        fuzzer("fuzz-schemas", path: "Schemas", ["Schemas", "FuzzDriver"]),
        fuzzer("fuzz-text", path: "Text", ["RecordText", "FuzzDriver"]),
        fuzzer("fuzz-tables", path: "Tables", ["Iceberg", "FuzzDriver"]),
        fuzzer("fuzz-sasl", path: "Sasl", ["Kerberos", "FuzzDriver"]),
        fuzzer("fuzz-registry", path: "Registry", ["SchemaRegistry", "FuzzDriver"]),
        fuzzer("fuzz-proxy", path: "Proxy", ["HTTPProxy", "FuzzDriver"]),
        fuzzer("fuzz-log", path: "Log", ["WriteAheadLog", "FuzzDriver"]),
        fuzzer(
            "fuzz-segments",
            path: "Segments",
            ["ShareDelivery", "Simulator", "FuzzDriver"]
        ),
    ]
}

// The package manager recompiles a module only when a direct dependency changes, and would link code
// that assumes an old layout of an indirect one. Targets are listed with their nearest ones.
let nearest = Dictionary(uniqueKeysWithValues: package.targets.map { ($0.name, $0.dependencies) })
for target in package.targets {
    var names: Set<String> = []
    var pending = target.dependencies
    while case .byNameItem(let name, _)? = pending.popLast() {
        if names.insert(name).inserted { pending += nearest[name] ?? [] }
    }
    target.dependencies = names.sorted().map { .byName(name: $0) }
}

/// The modules whose code runs for each produce or fetch: docs/decisions/0093-one-quick-build.md.
let dataPath: Set = [
    "Bytes", "Platform", "KafkaWire", "RecordMessages", "Compression", "KafkaProtocol", "Raft",
    "WriteAheadLog", "RaftRuntime", "RaftTransport", "TLS", "LogStorage", "NodeCore", "Partitions",
    "KafkaServer", "RecordAPIs", "WriteCaching", "BucketReplication",
]

/// Leaves out the targets that these do not need: one invocation builds one product, or all targets.
@MainActor
func keepOnly(_ names: Set<String>) {
    let needed = package.targets.filter { names.contains($0.name) }.flatMap(\.dependencies)
    var kept = names
    for case .byNameItem(let name, _) in needed { kept.insert(name) }
    package.targets.removeAll { !kept.contains($0.name) }
    package.products.removeAll { !names.contains($0.name) }
}

/// The modules that are optimized in every build, and whose clients may inline and specialize them.
///
/// Those outside the data path save the tests more time than they take to compile.
let alwaysOptimized = dataPath.union([
    "Simulator", "ReplicaPlanning", "Arguments", "JSONParsing", "HTTP", "Security", "YAML",
    "RecordText", "Parquet", "TableRows",
])

let programs = Set(
    (Context.environment["CHRONIK_PROGRAMS"] ?? "").split(separator: " ").map(String.init)
)

// Only the Makefile sets these variables, so a package that embeds the library meets no unsafe flags.
switch Context.environment["CHRONIK_BUILD"] {
case "release":
    keepOnly(programs)
case "quick":
    if !programs.isEmpty { keepOnly(programs) }
    // The package manager links all test targets into one program.
    if let wanted = Context.environment["CHRONIK_TEST_TARGETS"]?.split(separator: " "),
        !wanted.isEmpty
    {
        package.targets.removeAll { $0.isTest && !wanted.contains($0.name[...]) }
    }
    let linksStatically = Context.environment["CHRONIK_STATIC"] != nil
    for target in package.targets {
        // Optimizing takes three quarters of the compiler's time.
        var flags = [
            alwaysOptimized.contains(target.name) ? "-cross-module-optimization" : "-Onone"
        ]
        // Run-time checks of exclusive access in these cost a small produce 6 %, and a simulation 3 %.
        if ["KafkaServer", "RecordAPIs", "Partitions", "Simulator"].contains(target.name) {
            flags.append("-enforce-exclusivity=unchecked")
        }
        var frontendFlags = [
            // The linker can drop an unused function only if it has a section of its own.
            "-function-sections",
            // Otherwise each file gets its own copy of the code that copies and destroys values.
            "-enable-single-module-llvm-emission",
            // The release build keeps the compiler's checks of its own output.
            "-sil-verify-none", "-disable-llvm-verify",
        ]
        // The compiler reports an expression that needs more steps than this to type-check, which is
        // about a third of a second. Another version may count differently.
        #if compiler(<6.4)
        frontendFlags.append("-solver-scope-threshold=20000")
        #endif
        flags += frontendFlags.flatMap { ["-Xfrontend", $0] }
        target.swiftSettings?.append(.unsafeFlags(flags))
        if ["CTOML", "CProtobuf", "CRE2"].contains(target.name) {
            target.cxxSettings = [.unsafeFlags(["-O0"])]
        }
        // Packages take the programs without Swift's libraries, but Swift Testing is only dynamic,
        // and the tests inherit a program's linker flags. So the tests are linked in a second step.
        if linksStatically, target.type == .executable {
            let linkerFlags = [
                // A static link exports every symbol by default, which keeps unused functions.
                "--no-export-dynamic",
                // A tenth of the unoptimized code is functions that are identical to others.
                "--icf=all",
            ]
            // Only what `program` made has linker settings.
            target.linkerSettings?.append(
                .unsafeFlags(["-static-stdlib"] + linkerFlags.flatMap { ["-Xlinker", $0] })
            )
        }
    }
default: break
}
