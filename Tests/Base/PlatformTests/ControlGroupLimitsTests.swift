import TestSupport
import Testing

@testable import Platform

struct `Limits of control groups` {
    private static let unified = "30 25 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw\n"

    private func read(
        groups: String,
        mounts: String = Self.unified,
        _ files: [String: String]
    ) -> ControlGroupLimits {
        var files = files
        files["/proc/self/cgroup"] = groups
        files["/proc/self/mountinfo"] = "25 1 8:1 / / rw - ext4 /dev/sda1 rw\n" + mounts
        return ControlGroupLimits { files[$0] }
    }

    @Test func `a container in version 2 sees its limits at the root`() {
        let limits = read(
            groups: "0::/\n",
            ["/cg/memory.max": "536870912\n", "/cg/cpu.max": "150000 100000\n"]
        )
        expectEqual(limits.memoryBytes, 512 << 20)
        expectEqual(limits.processors, 2)
    }

    @Test func `the lowest limit of a group and its ancestors counts, not a sibling's`() {
        let limits = read(
            groups: "0::/a.slice/b:c.service\n",
            [
                "/cg/a.slice/memory.max": "4000\n", "/cg/a.slice/cpu.max": "300000 100000\n",
                "/cg/a.slice/b:c.service/memory.max": "max\n",
                "/cg/a.slice/b:c.service/memory.high": "3000\n",
                "/cg/a.slice/b:c.service/cpu.max": "max 100000\n",
                "/cg/a.slice/other/memory.max": "1\n",
            ]
        )
        expectEqual(limits.memoryBytes, 3000)
        expectEqual(limits.processors, 3)
    }

    @Test func `version 1 is read under mounts of a subtree, beside an empty version 2`() {
        let limits = read(
            groups: "4:memory:/docker/a b/job\n2:cpu,cpuacct:/docker/a b\n1:cpuset:/\n0::/\n",
            mounts: Self.unified + #"""
                31 25 0:27 /docker/a\040b /v1/memory rw - cgroup cgroup rw,memory
                32 25 0:28 /docker/a\040b /v1/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct
                """#,
            [
                "/v1/memory/memory.limit_in_bytes": "9223372036854771712\n",
                "/v1/memory/job/memory.limit_in_bytes": "8192\n",
                "/v1/cpu,cpuacct/cpu.cfs_quota_us": "10000\n",
                "/v1/cpu,cpuacct/cpu.cfs_period_us": "100000\n",
            ]
        )
        expectEqual(limits.memoryBytes, 8192)
        expectEqual(limits.processors, 1)
    }

    @Test func `version 1 reports the memory limit of an ancestor that is not mounted`() {
        let limits = read(
            groups: "4:memory:/pod/one\n",
            mounts: "31 25 0:27 /pod/one /v1 rw - cgroup cgroup rw,memory\n",
            ["/v1/memory.stat": "cache 5\nhierarchical_memory_limit 4096\ntotal_rss 7\n"]
        )
        expectEqual(limits.memoryBytes, 4096)
    }

    @Test(arguments: ["", "max\n", "-1\n", "0 0\n", "max 100000\n", "9223372036854771712\n", "?"])
    func `what is no limit is none`(_ text: String) {
        let limits = read(
            groups: "0::/\nnonsense\n",
            ["/cg/memory.max": text, "/cg/cpu.max": text]
        )
        expectNil(limits.memoryBytes)
        expectNil(limits.processors)
    }

    @Test func `a group outside the mount has no limits in it`() {
        expectNil(read(groups: "0::/../other\n", ["/cg/memory.max": "1\n"]).memoryBytes)
        expectNil(ControlGroupLimits { _ in nil }.processors)
    }
}
