// swift-tools-version: 6.2
import PackageDescription

// A package of somebody else's. Its program and its log storage have nothing of Chronik but the
// product Raft; only the check of that storage has RaftTesting.
let package = Package(
    name: "embedding-probe",
    dependencies: [.package(name: "chronik", path: "../..")],
    targets: [
        .target(name: "FileLog", dependencies: [.product(name: "Raft", package: "chronik")]),
        .executableTarget(
            name: "embedding-probe",
            dependencies: ["FileLog", .product(name: "Raft", package: "chronik")]
        ),
        .executableTarget(
            name: "storage-probe",
            dependencies: ["FileLog", .product(name: "RaftTesting", package: "chronik")]
        ),
    ]
)
