<!-- Spark's connector for S3, in the version of the Hadoop that pyspark contains. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>cairn</groupId>
  <artifactId>data-tools</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.hadoop</groupId>
      <artifactId>hadoop-aws</artifactId>
      <version>3.5.0</version>
    </dependency>
  </dependencies>
</project>
